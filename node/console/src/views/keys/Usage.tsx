import { useLayoutEffect, useState } from "preact/hooks";
import { type Bytes, equal, toNotation } from "../../logic/bytes";
import { clock, count, plural, rate, size } from "../../logic/format";
import { scanOf, to } from "../../logic/links";
import { fillOf, quotaStateOf } from "../../logic/quotas";
import type { Part, Scan } from "../../logic/usage";
import { ByteText } from "../../parts/ByteText";
import { Choice, Form, verbatim } from "../../parts/Controls";
import { Failure } from "../../parts/Loaded";
import { Card, Empty, Fact, Facts, Meter, Status } from "../../parts/Page";
import { type Column, Table } from "../../parts/Table";
import { go } from "../../state/page";
import { type Measured, useScan } from "../../state/useScan";
import { Readable } from "./Browse";
import { Crumbs } from "./Links";
import { type NamedQuota, QuotaTable, useQuotas } from "./Quotas";
import { Treemap } from "./Treemap";

export function Usage({ scan }: { scan: Scan }) {
    const { progress, result, error, stop, restart } = useScan(scan);
    const quotas = useQuotas().data ?? [];
    const covering = quotas.filter(({ path }) => equal(path, scan.prefix.slice(0, path.length)));
    const linkOf = (prefix?: Bytes) => to.usage({ ...scan, prefix });
    return (
        <>
            <ScanForm scan={scan} onSubmit={(asked) => (to.usage(asked) === to.usage(scan) ? restart() : go(to.usage(asked)))} />
            <Card>
                <header>
                    <Crumbs path={scan.prefix} separator={scan.separator} linkOf={linkOf} />
                    <div class="actions">
                        <a class="button" href={to.keys(scan.prefix)}>
                            Browse these keys
                        </a>
                        <button type="button" onClick={progress ? stop : restart}>
                            {progress ? "Stop" : "Measure again"}
                        </button>
                    </div>
                </header>
                <output class="unseen">
                    {progress ? "Measuring." : result ? "The scan is done." : error ? "" : "The scan is stopped."}
                </output>
                {progress ? (
                    <Empty title="Measuring…">
                        {plural(progress.keys, "key")} and {size(progress.bytes)} so far.
                    </Empty>
                ) : result ? (
                    <Folders key={to.usage(scan)} scan={scan} result={result} quotas={quotas} />
                ) : error ? (
                    <Failure error={error} withRefusal={<Readable linkOf={linkOf} />} />
                ) : (
                    <Empty title="You have stopped the scan." />
                )}
            </Card>
            {covering.length > 0 && (
                <Card title="Quotas that cover this prefix">
                    <QuotaTable quotas={covering} />
                </Card>
            )}
        </>
    );
}

function ScanForm({ scan, onSubmit }: { scan: Scan; onSubmit: (scan: Scan) => void }) {
    const typed = { prefix: toNotation(scan.prefix), separator: toNotation(scan.separator) };
    const [draft, setDraft] = useState(typed);
    useLayoutEffect(() => setDraft(typed), [typed.prefix, typed.separator]);
    const submit = (sort: Scan["sort"]) => onSubmit(scanOf(new URLSearchParams({ ...draft, sort })));
    const bound = (name: keyof typeof typed) => ({
        ...verbatim,
        value: draft[name],
        onInput: (event: { currentTarget: HTMLInputElement }) => setDraft({ ...draft, [name]: event.currentTarget.value }),
    });
    return (
        <Form class="lookup scan" onSubmit={() => submit(scan.sort)}>
            <input aria-label="Prefix" placeholder="Keys that begin with…" {...bound("prefix")} />
            <label>
                Separator
                <input required {...bound("separator")} />
            </label>
            <Choice label="Size of a folder" value={scan.sort} options={{ bytes: "By bytes", keys: "By keys" }} onChange={submit} />
            <button type="submit">Measure</button>
        </Form>
    );
}

const Figure = ({ text, isExact }: { text: string; isExact: boolean }) => (
    <>
        {!isExact && (
            <span class="faint" role="img" aria-label="about">
                ≈{" "}
            </span>
        )}
        {text}
    </>
);

function Folders({ scan, result: { tree, isHistoryExact, at }, quotas }: { scan: Scan; result: Measured; quotas: NamedQuota[] }) {
    if (tree.parts.length === 0) return <Empty title={scan.prefix.length > 0 ? "No key begins with this." : "There are no keys yet."} />;
    const byName = new Map(quotas.map((quota) => [quota.name, quota]));
    const quotaOf = (part: Part) => (part.rest ? undefined : byName.get(toNotation(part.path)));
    const ownQuota = quotaOf(tree);
    const rows: Row[] = tree.parts.flatMap((folder) => [folder, ...folder.parts.map((part) => ({ ...part, within: folder.name }))]);
    const columns: Column<Row>[] = [
        { name: "Folder", class: "wide", cell: (row) => <FolderName row={row} scan={scan} quota={quotaOf(row)} /> },
        {
            name: "Share",
            class: "extra",
            cell: ({ weight }) => (
                <span class="metered">
                    <Meter part={weight / (tree.weight || 1)} />
                    {rate((100 * weight) / (tree.weight || 1))} %
                </span>
            ),
        },
        {
            name: "Keys",
            class: "number",
            cell: (row) => (
                <a href={to.keys(row.path)} title="Browse the keys of this folder">
                    <Figure text={count(row.keys)} isExact={row.isExact} />
                </a>
            ),
        },
        { name: "Live", class: "number", cell: (row) => <Figure text={size(row.bytes)} isExact={row.isExact} /> },
        { name: "History", class: "number", cell: (row) => <Figure text={size(row.historyBytes)} isExact={isHistoryExact} /> },
    ];
    return (
        <>
            <Facts>
                <Fact name="Keys">
                    <Figure text={count(tree.keys)} isExact={tree.isExact} />
                </Fact>
                <Fact name="Live keys and values">
                    <Figure text={size(tree.bytes)} isExact={tree.isExact} />
                </Fact>
                <Fact name="History">
                    <Figure text={size(tree.historyBytes)} isExact={isHistoryExact} />
                </Fact>
                <Fact name="Measured at">{clock(at)}</Fact>
                {ownQuota && (
                    <Fact name="Quota">
                        <QuotaState quota={ownQuota} />
                    </Fact>
                )}
            </Facts>
            {tree.weight > 0 && <Treemap tree={tree} scan={scan} quotaOf={quotaOf} />}
            <p class="faint">
                {scan.sort === "keys" ? "An area shows the number of keys." : "An area shows bytes, and its striped part is history."}
                {!isHistoryExact && " History is an estimate."}
                {!tree.isExact && " Keys changed during the scan, so the figures with ≈ are not exact."}
                {rows.some(quotaOf) && " A mark shows the state of a folder's quota."} Choose a folder to go into it, or its number of keys
                to browse them.
            </p>
            <Table label="Usage" class="usage" rows={rows} id={(row) => rows.indexOf(row)} columns={columns} />
        </>
    );
}

/** A row of the second level names its folder too, which may be on an earlier page. */
type Row = Part & { within?: Bytes };

function FolderName({ row, scan, quota }: { row: Row; scan: Scan; quota?: NamedQuota }) {
    const within = row.within && <ByteText bytes={row.within} maxBytes={24} />;
    return (
        <div class={within ? "named inner" : "named"}>
            {row.rest ? (
                <span class="entry faint">
                    {within && <span class="unseen">In {within}: </span>}
                    {row.rest}
                </span>
            ) : (
                <a class="entry folder" href={to.usage({ ...scan, prefix: row.path })}>
                    <span>
                        <span class="faint">{within}</span>
                        <ByteText bytes={row.name} maxBytes={96} />
                    </span>
                </a>
            )}
            {quota && <QuotaState quota={quota} label="Quota: " />}
        </div>
    );
}

function QuotaState({ quota, label = "" }: { quota: NamedQuota; label?: string }) {
    const { text, tone } = quotaStateOf(quota);
    const fill = quota.keys == null || quota.isCounting ? "" : `, ${count(Math.floor(100 * fillOf(quota)))}\u00a0%`;
    return <Status tone={tone} text={label + text + fill} />;
}
