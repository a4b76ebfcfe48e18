name: Release

on:
  push:
    tags: ['v*']

permissions:
  contents: read

jobs:
  dist:
    runs-on: ubuntu-24.04
    container: debian:12 # Programs that are linked on a newer system may need a newer glibc than the image and our users have.
    timeout-minutes: 120
    steps:
      - name: Install what the build needs
        run: |
          apt-get update
          apt-get install --yes --no-install-recommends ca-certificates curl git libicu72 make procps
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
          fetch-depth: 0 # The tests clone the repository.
      - run: build/release.sh notes "$GITHUB_REF_NAME"
      - uses: actions/setup-dotnet@a98b56852c35b8e3190ac28c8c2271da59106c68 # v6.0.0
        env:
          DOTNET_CLI_TELEMETRY_OPTOUT: 1
        with:
          global-json-file: global.json
      - run: make dist dist-test
      - uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
        with:
          name: dist
          path: dist

  publish:
    needs: dist
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/download-artifact@37930b1c2abaa49bbe596cd826c3c89aef350131 # v7.0.0
        with:
          name: dist
          path: dist
      - run: sudo apt-get update && sudo apt-get install --yes debian-archive-keyring
      - run: ENGINE=docker build/release.sh files
      - name: Publish the files as a release of this repository
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          build/release.sh notes "$GITHUB_REF_NAME" >"$RUNNER_TEMP/notes.md"
          # The changelog's links are relative to the repository.
          sed -i -E "s#\]\(([^):]+)\)#]($GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/\1)#g" "$RUNNER_TEMP/notes.md"
          gh release create "$GITHUB_REF_NAME" dist/release/* --repo "$GITHUB_REPOSITORY" --verify-tag \
            --title "$GITHUB_REF_NAME" --notes-file "$RUNNER_TEMP/notes.md"
