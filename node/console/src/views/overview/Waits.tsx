import { useMemo, useState } from "preact/hooks";
import type { History } from "../../api/types";
import { clock, duration, latency } from "../../logic/format";
import { bandsOf, recentSteps, stacked } from "../../logic/waits";
import { Plot } from "../../parts/Chart";

const title = "What calls wait for";

const format = (seconds?: number | null) => (seconds === 0 ? "0" : latency(seconds && 1000 * seconds));

export function Waits({ history, times }: { history: History; times: number[] }) {
    const [pointed, setPointed] = useState<number | null>(null);
    const { stack, legend } = useMemo(() => bandsOf(history.waits), [history]);
    const edges = stacked(stack.map((band) => band.points));
    const lines = stack.map((band, i) => ({ ...band, points: edges[i] ?? [] })).reverse();
    const pointedTime = pointed === null ? undefined : times[pointed];
    const when = pointedTime ? `at ${clock(1000 * pointedTime)}` : `in the last ${duration(recentSteps * history.stepMillis)}`;
    return (
        <section class="card chart waits" aria-label={title}>
            <header>
                <h2>{title}</h2>
                <span class="faint">{stack.length > 0 ? `Time waited per second, ${when}` : "No call has waited noticeably."}</span>
            </header>
            {stack.length > 0 && (
                <>
                    <Plot times={times} lines={lines} format={format} isFilled onPoint={setPointed} />
                    <ol>
                        {legend.map((band) => (
                            <li key={band.name} style={{ "--line": `var(${band.colour})` }}>
                                <strong>{band.name}</strong>
                                <span class="faint">{band.hint}</span>
                                <span class="number">{format(pointed === null ? band.recent : band.points[pointed])}</span>
                            </li>
                        ))}
                    </ol>
                </>
            )}
        </section>
    );
}
