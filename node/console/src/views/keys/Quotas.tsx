import { useMemo, useState } from "preact/hooks";
import type { Quota } from "../../api/types";
import { listQuotas } from "../../api/usage";
import { type Bytes, prefixOf, toNotation } from "../../logic/bytes";
import { count, plural, size } from "../../logic/format";
import { to } from "../../logic/links";
import { fullestFirst, quotaStateOf, toneOf, usedPart } from "../../logic/quotas";
import { ByteText } from "../../parts/ByteText";
import { verbatim } from "../../parts/Controls";
import { Loaded } from "../../parts/Loaded";
import { Card, Empty, Meter, Status } from "../../parts/Page";
import { type Column, Table } from "../../parts/Table";
import { useLoad } from "../../state/useLoad";

/** `name` is the prefix as it is typed. */
export type NamedQuota = Quota & { path: Bytes; name: string };

async function loadQuotas(signal: AbortSignal): Promise<NamedQuota[]> {
    const quotas = (await listQuotas(signal)).sort(fullestFirst);
    return quotas.map((quota) => ({ ...quota, path: prefixOf(quota), name: toNotation(prefixOf(quota)) }));
}

/** Loads the quotas, the fullest first. A long list is refreshed less often. */
export const useQuotas = () => useLoad("quotas", loadQuotas, (quotas) => Math.max(2000, 2.5 * quotas.length));

export function Quotas() {
    const load = useQuotas();
    const [search, setSearch] = useState("");
    const quotas = load.data ?? [];
    const rows = useMemo(() => quotas.filter((quota) => quota.name.includes(search)), [quotas, search]);
    const inState = (state: Quota["state"]) => count(quotas.filter((quota) => quota.state === state).length);
    const tools = quotas.length > 0 && (
        <input
            aria-label="Find a prefix"
            placeholder="Find a prefix"
            value={search}
            onInput={(event) => setSearch(event.currentTarget.value)}
            {...verbatim}
        />
    );
    return (
        <Card title="Use against limit" tools={tools}>
            <Loaded of={load}>
                {() =>
                    quotas.length === 0 ? (
                        <Empty title="No quota applies to your keys.">
                            A quota limits the live bytes or keys under a prefix. Set one with <code>shardctl quota set</code>.
                        </Empty>
                    ) : (
                        <>
                            <p class="faint">
                                {plural(quotas.length, "quota")}: {inState("full")} full, {inState("near")} nearly full. A full quota
                                refuses puts that would add to its prefix. History does not count.
                            </p>
                            {rows.length > 0 ? <QuotaTable key={search} quotas={rows} /> : <Empty title="No quota matches." />}
                        </>
                    )
                }
            </Loaded>
        </Card>
    );
}

const columns: Column<NamedQuota>[] = [
    {
        name: "Prefix",
        class: "wide",
        cell: ({ path, keys }) => {
            const name = path.length > 0 ? <ByteText bytes={path} /> : "All keys";
            return keys == null ? name : <a href={to.usage({ prefix: path })}>{name}</a>;
        },
    },
    { name: "State", cell: (quota) => <Status {...quotaStateOf(quota)} /> },
    { name: "Live bytes", cell: (quota) => <Use quota={quota} unit="bytes" /> },
    { name: "Keys", cell: (quota) => <Use quota={quota} unit="keys" /> },
];

export const QuotaTable = ({ quotas }: { quotas: NamedQuota[] }) => (
    <Table label="Quotas" class="stacks quotas" rows={quotas} id={(quota) => quota.name} columns={columns} />
);

/** Each text names its unit, because a narrow screen shows no headings. */
function Use({ quota, unit }: { quota: Quota; unit: "bytes" | "keys" }) {
    const [used, limit] = [quota[unit], unit === "bytes" ? quota.maxBytes : quota.maxKeys];
    const withUnit = (value: number) => (unit === "bytes" ? size(value) : plural(value, "key"));
    const atLeast = quota.isCounting && "At least ";
    if (used == null) return <span class="faint">{limit == null ? `No limit of ${unit}` : `Limit of ${withUnit(limit)}, use hidden`}</span>;
    if (limit == null)
        return (
            <span class="faint">
                {atLeast}
                {withUnit(used)}, no limit
            </span>
        );
    const part = usedPart(used, limit);
    return (
        <span class={`use ${toneOf(part)}`}>
            <span>
                {atLeast}
                {unit === "bytes" ? size(used) : count(used)} <span class="faint">of {withUnit(limit)}</span>
            </span>
            <Meter part={part} />
        </span>
    );
}
