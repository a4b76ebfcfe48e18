import type { Bytes } from "../../logic/bytes";
import { parents } from "../../logic/folders";
import { to } from "../../logic/links";
import { ByteText } from "../../parts/ByteText";

export const KeyLink = ({ path }: { path: Bytes }) => (
    <a href={to.key(path)}>
        <ByteText bytes={path} />
    </a>
);

export const LeaseLink = ({ id }: { id: string }) => (
    <a href={to.lease(id)}>
        <code>{id}</code>
    </a>
);

const maxCrumbs = 8;

/** Links to the folders around a key or prefix. */
export function Crumbs({ path, separator, linkOf = to.keys }: { path: Bytes; separator?: Bytes; linkOf?: (prefix?: Bytes) => string }) {
    const folders = parents(path, separator);
    const skipped = Math.max(0, folders.length - maxCrumbs);
    return (
        <nav class="crumbs" aria-label="Folders">
            <a href={linkOf()}>All keys</a>
            {skipped > 0 && <span>…</span>}
            {folders.slice(skipped).map((folder, i) => (
                <a key={folder.length} href={linkOf(folder)}>
                    <ByteText bytes={folder.slice(folders[skipped + i - 1]?.length ?? 0)} maxBytes={48} />
                </a>
            ))}
        </nav>
    );
}
