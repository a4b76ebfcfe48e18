import { useMemo, useState } from "preact/hooks";
import { type Bytes, fromNotation, percentEncoded, toNotation } from "../../logic/bytes";
import { maxShownChanges, type ShownChange } from "../../logic/events";
import { plural, sentence } from "../../logic/format";
import { to } from "../../logic/links";
import { ByteText } from "../../parts/ByteText";
import { Lookup } from "../../parts/Controls";
import { Card, Empty, Notice, Status } from "../../parts/Page";
import { type Column, Table } from "../../parts/Table";
import { go } from "../../state/page";
import { useWatch } from "../../state/useWatch";
import { KeyLink } from "./Links";

export function Watch({ path, isOneKey }: { path: Bytes; isOneKey: boolean }) {
    const range = `${isOneKey ? "key" : "prefix"}=${percentEncoded(path)}`;
    return (
        <>
            <Lookup
                label={isOneKey ? "Key" : "Prefix"}
                hint="Keys that begin with…"
                value={toNotation(path)}
                verb="Watch"
                onSubmit={(text) => go((isOneKey ? to.watchKey : to.watch)(fromNotation(text)))}
            />
            <Changes
                key={range}
                range={range}
                title={isOneKey ? "Changes of this key" : path.length > 0 ? "Changes below this prefix" : "Changes of all keys"}
            />
        </>
    );
}

const columns: Column<ShownChange>[] = [
    { name: "Revision", cell: (change) => change.revision },
    {
        name: "Key",
        class: "wide",
        cell: (change) => <KeyLink path={change.key} />,
    },
    {
        name: "Value",
        class: "wide",
        cell: (change) =>
            change.op === "delete" ? <span class="faint">Deleted</span> : <ByteText bytes={change.preview} isValue isCut={change.isCut} />,
    },
];

function Changes({ range, title }: { range: string; title: string }) {
    const [isPaused, setPaused] = useState(false);
    const { changes, total, isConnected, hasGap, error } = useWatch(range, isPaused);
    const hasEnded = error !== undefined && !error.mayPass;
    const tools = !hasEnded && (
        <>
            <Status tone={isConnected ? "good" : "plain"} text={isPaused ? "Paused" : isConnected ? "Following" : "Connecting"} />
            <button type="button" onClick={() => setPaused(!isPaused)}>
                {isPaused ? "Resume" : "Pause"}
            </button>
        </>
    );
    const table = useMemo(
        () => <Table label="Changes" rows={changes} rowsPerPage={maxShownChanges} id={(change) => change.number} columns={columns} />,
        [changes],
    );
    return (
        <Card title={title} tools={tools}>
            {error && error.code !== "unreachable" && (
                <Notice
                    tone={hasEnded ? "problem" : "warning"}
                    title={error.code === "permission-denied" ? "You may not watch these keys." : error.message}
                >
                    {sentence(error.problem.detail ?? error.message)}
                </Notice>
            )}
            {hasGap && (
                <Notice tone="warning" title="Some changes are missing.">
                    The history no longer had them when the watch resumed, or the cluster was replaced.
                </Notice>
            )}
            {total > 0 ? (
                <>
                    <p class="faint">
                        {plural(total, "change")} so far{total > maxShownChanges && `, of which the newest ${maxShownChanges} are shown`}.
                    </p>
                    {table}
                </>
            ) : (
                !hasEnded && <Empty title="Nothing has changed yet.">Writes and deletes show here as they happen.</Empty>
            )}
        </Card>
    );
}
