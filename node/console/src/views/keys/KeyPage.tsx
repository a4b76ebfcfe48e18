import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { type Entry, readKey, readLastVersion } from "../../api/keys";
import type { Bytes } from "../../logic/bytes";
import { count, duration, size } from "../../logic/format";
import type { Revision } from "../../logic/json";
import { to } from "../../logic/links";
import { ByteText } from "../../parts/ByteText";
import { Loaded } from "../../parts/Loaded";
import { Card, Empty, Fact, Facts, Heading, Notice } from "../../parts/Page";
import { useLoad } from "../../state/useLoad";
import { Editor, maxEditedBytes } from "./Editor";
import { History } from "./History";
import { Delete, Restore } from "./KeyDialogs";
import { Crumbs, LeaseLink } from "./Links";
import { Value } from "./Value";

/** With a `revision` it shows the past, which cannot be edited. The caller gives each key and revision a page of its own. */
export function KeyPage({ path, revision }: { path: Bytes; revision: Revision | null }) {
    const load = useLoad<Entry | null>(
        `at ${revision}`,
        (signal, known) => readKey(path, signal, { revision, known }),
        revision ? undefined : 2000,
    );
    // Both keep the version that was on the screen, while the page goes on reading newer ones.
    const [edited, setEdited] = useState<Entry | null>(null);
    const [deleted, setDeleted] = useState<Entry | null>(null);
    const [isRestoring, setRestoring] = useState(false);
    const editButton = useRef<HTMLButtonElement>(null);
    const wasEdited = useRef(false);
    useLayoutEffect(() => {
        if (wasEdited.current && !edited) editButton.current?.focus();
        wasEdited.current = edited !== null;
    }, [edited]);

    const entry = load.data;
    function onEdited() {
        setEdited(null);
        load.reload();
    }

    return (
        <>
            <Heading title="Key" heading={<ByteText bytes={path} maxBytes={4096} />} above={<Crumbs path={path} />}>
                <a class="button" href={to.watchKey(path)}>
                    Watch
                </a>
                {entry && revision && (
                    <button type="button" onClick={() => setRestoring(true)}>
                        Restore…
                    </button>
                )}
                {entry && !revision && !edited && (
                    <>
                        <button type="button" onClick={() => setDeleted(entry)}>
                            Delete…
                        </button>
                        {entry.value.length <= maxEditedBytes && (
                            <button type="button" class="primary" ref={editButton} onClick={() => setEdited(entry)}>
                                Edit
                            </button>
                        )}
                    </>
                )}
            </Heading>
            {revision && (
                <Notice tone="plain" title={`This is the key as it was at revision ${revision}.`}>
                    <a href={to.key(path)}>Show it as it is now</a>
                </Notice>
            )}
            {edited && <Editor path={path} read={edited} onClose={onEdited} />}
            <Loaded of={load}>
                {(entry) =>
                    entry ? (
                        <>
                            {!edited && (
                                <Card title="Value">
                                    <Value bytes={entry.value} />
                                    <EntryFacts entry={entry} />
                                </Card>
                            )}
                            <History path={path} newest={entry.revision} />
                        </>
                    ) : (
                        !edited && <Absent path={path} isPast={revision !== null} />
                    )
                }
            </Loaded>
            {deleted && <Delete path={path} read={deleted} onClose={() => setDeleted(null)} />}
            {entry && isRestoring && <Restore path={path} old={entry} onClose={() => setRestoring(false)} />}
        </>
    );
}

function Absent({ path, isPast }: { path: Bytes; isPast: boolean }) {
    const last = useLoad("last version", async (signal) => (isPast ? null : readLastVersion(path, signal)));
    return (
        <>
            <Card>
                <Empty title={isPast ? "This key had no value." : "This key has no value."}>
                    {last.data
                        ? "It was deleted, or has expired. Open a version below to restore it."
                        : "It was never written, or is deleted, or has expired."}{" "}
                    <a href={to.newKey(path)}>Write a new value</a>
                </Empty>
            </Card>
            {!isPast && (
                <Loaded of={last}>
                    {(entry) =>
                        entry ? <History path={path} newest={entry.revision} /> : <p class="faint">The history has no version of it.</p>
                    }
                </Loaded>
            )}
        </>
    );
}

const EntryFacts = ({ entry }: { entry: Entry }) => (
    <Facts>
        <Fact name="Size">{size(entry.value.length)}</Fact>
        <Fact name="Revision">{entry.revision}</Fact>
        <Fact name="Created at revision">{entry.created}</Fact>
        <Fact name="Writes">{count(entry.version)}</Fact>
        <Fact name="Shard">
            <a href={to.shard(entry.shard)}>Shard {entry.shard}</a>
        </Fact>
        {entry.ttlSeconds !== null && <Fact name="Expires in">{duration(1000 * entry.ttlSeconds)}</Fact>}
        {entry.lease && (
            <Fact name="Lease">
                <LeaseLink id={entry.lease} />
            </Fact>
        )}
    </Facts>
);
