import { listFolder } from "../../api/keys";
import type { Right } from "../../api/types";
import { readableKeys } from "../../api/users";
import { type Bytes, fromMembers, fromNotation, keyOf, prefixOf, toNotation } from "../../logic/bytes";
import { type KeyRange, type Position, parents, type Row, rangeBetween, rowsPerPage } from "../../logic/folders";
import { count, duration } from "../../logic/format";
import { to } from "../../logic/links";
import { ByteText } from "../../parts/ByteText";
import { Lookup } from "../../parts/Controls";
import { Loaded } from "../../parts/Loaded";
import { Card, Empty, Notice } from "../../parts/Page";
import { Pager, Table } from "../../parts/Table";
import { go, useVisitState } from "../../state/page";
import { session } from "../../state/session";
import { useLoad } from "../../state/useLoad";
import { Crumbs } from "./Links";

export const Browse = ({ range, range: { prefix } }: { range: KeyRange }) => (
    <>
        <Lookup
            label="Prefix"
            hint="Keys that begin with…"
            value={toNotation(prefix)}
            verb="List"
            onSubmit={(text) => go(to.keys(fromNotation(text)))}
        >
            <a class="button" href={to.newKey(prefix)}>
                New key
            </a>
        </Lookup>
        <Folder key={to.range(range)} range={range} />
    </>
);

/** A viewer who comes back gets the same page, but at the newest revision, because the keys may have been edited meanwhile. */
const withoutRevisions = (pages: Position[]) => pages.map(({ start }) => ({ start }));

function Folder({ range }: { range: KeyRange }) {
    const { prefix, start, end } = range;
    const [pages, setPages] = useVisitState<Position[]>("pages", [], withoutRevisions);
    const [isScan, setIsScan] = useVisitState("isScan", false);
    const isBounded = Boolean(start?.length || end?.length);
    const linkOf = (folder: Bytes = new Uint8Array()) => to.range({ ...range, prefix: folder });
    const name = `${isScan ? "scan" : "snapshot"} page ${pages.length}`;
    const load = useLoad(name, (signal) => listFolder(range, pages.at(-1) ?? {}, isScan, signal), 5000);
    const scan = () => {
        setPages([]);
        setIsScan(true);
    };
    const next = load.data?.next;
    const folderBytes = parents(prefix).at(-1)?.length ?? 0;
    const nameOf = ({ path }: Row) => (path.length > folderBytes ? path.slice(folderBytes) : path);
    const revision = pages.at(-1)?.revision;
    if (load.error?.code === "revision-compacted") {
        const restart = () => {
            setPages([]);
            load.reload();
        };
        return (
            <Card>
                <Empty title="The revision of this list has been compacted.">
                    <button type="button" onClick={restart}>
                        List again
                    </button>
                </Empty>
            </Card>
        );
    }
    return (
        <Card>
            {prefix.length > 0 && <Crumbs path={prefix} linkOf={linkOf} />}
            {isBounded && (
                <p class="faint">
                    This list has only the keys from <Bounds start={start} end={end} />. <a href={to.keys(prefix)}>Remove this limit</a>
                </p>
            )}
            {isScan && (
                <Notice tone="warning" title="This is a scan.">
                    It may show a part of a transaction.
                </Notice>
            )}
            {!isScan && load.error?.code === "no-leader" && (
                <Notice tone="warning" title="A snapshot needs the sequencer.">
                    A scan needs only the shards.{" "}
                    <button type="button" onClick={scan}>
                        Scan instead
                    </button>
                </Notice>
            )}
            <Loaded of={load} withRefusal={<Readable linkOf={to.keys} />}>
                {({ rows }) =>
                    rows.length > 0 ? (
                        <Table
                            label="Keys"
                            rows={rows}
                            rowsPerPage={rowsPerPage}
                            id={(row) => row.path.join()}
                            columns={[
                                {
                                    name: "Key",
                                    class: "wide",
                                    cell: (row) => (
                                        <a
                                            class={row.item ? "entry" : "entry folder"}
                                            href={row.item ? to.key(row.path) : linkOf(row.path)}
                                        >
                                            <ByteText bytes={nameOf(row)} />
                                        </a>
                                    ),
                                },
                                { name: "Expires in", class: "number extra", cell: ({ item }) => item?.ttl && duration(1000 * item.ttl) },
                                { name: "Writes", class: "number extra", cell: ({ item }) => item && count(item.version) },
                                { name: "Revision", class: "number", cell: ({ item }) => item?.revision },
                            ]}
                        />
                    ) : next || pages.length > 0 || isBounded ? (
                        <Empty title="This page has no keys." />
                    ) : (
                        <Empty title={prefix.length > 0 ? "No key begins with this." : "There are no keys yet."}>
                            <a href={to.newKey(prefix)}>Write the first one</a>
                        </Empty>
                    )
                }
            </Loaded>
            <Pager
                text={`Page ${pages.length + 1}${revision ? `, at revision ${revision}` : ""}`}
                onPrevious={pages.length > 0 ? () => setPages(pages.slice(0, -1)) : null}
                onNext={next ? () => setPages([...pages, next]) : null}
            />
        </Card>
    );
}

/** A range is allowed as a whole or refused, so a viewer with few rights needs to be told where to begin. */
export function Readable({ linkOf }: { linkOf: (prefix: Bytes) => string }) {
    const { viewer } = session.value;
    const { data: rights } = useLoad("rights", async (signal) => (viewer ? readableKeys(viewer, signal) : []));
    if (!rights?.length) return null;
    return (
        <div class="readable">
            You may read
            {rights.slice(0, 50).map((right) => (
                <RightLink key={JSON.stringify(right)} right={right} linkOf={linkOf} />
            ))}
        </div>
    );
}

function RightLink({ right, linkOf }: { right: Right; linkOf: (prefix: Bytes) => string }) {
    const isPrefix = (right.prefix ?? right.prefixBase64) !== undefined;
    const path = isPrefix ? prefixOf(right) : keyOf(right);
    if ((right.end ?? right.endBase64) === undefined) {
        return (
            <a class="button" href={isPrefix ? linkOf(path) : to.key(path)}>
                <ByteText bytes={path} />
            </a>
        );
    }
    const end = fromMembers(right.end, right.endBase64);
    return (
        <a class="button" href={to.range(rangeBetween(path, end))}>
            <Bounds start={path} end={end} />
        </a>
    );
}

const Bounds = ({ start, end }: { start?: Bytes; end?: Bytes }) => (
    <>
        {start?.length ? <ByteText bytes={start} /> : "the first key"} up to {end?.length ? <ByteText bytes={end} /> : "the last key"}
    </>
);
