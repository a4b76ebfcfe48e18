import { useMemo, useState } from "preact/hooks";
import type { Shard } from "../../api/types";
import { count, rate, size } from "../../logic/format";
import { to } from "../../logic/links";
import { type Bar, barsOf, type Measure, measureOf } from "../../logic/shards";

/** All hashes from left to right. It is for the eye and the pointer: the table below has the same for keyboard and screen reader. */
export function Strip({ shards, measure }: { shards: Shard[]; measure: Measure }) {
    const bars = useMemo(() => barsOf(shards, measure), [shards, measure]);
    const [pointed, setPointed] = useState(-1);
    const tallest = bars.reduce((a, b) => (measureOf(b.peak, measure) > measureOf(a.peak, measure) ? b : a), bars[0] as Bar);
    if (bars.length === 0) return null;
    const top = measureOf(tallest.peak, measure);
    const figureOf = ({ peak }: Bar) => (measure === "size" ? size(peak.bytes) : `${rate(measureOf(peak, measure))} requests a second`);
    const superlative = measure === "size" ? "largest" : "busiest";
    const bar = bars[pointed];
    return (
        <>
            <div class={bars.length > 32 ? "strip dense" : "strip"} aria-hidden="true" onPointerLeave={() => setPointed(-1)}>
                {bars.map((bar, i) => (
                    <a
                        key={i}
                        href={to.shard(bar.peak.id)}
                        tabIndex={-1}
                        class={bar.tone}
                        style={{ "flex-grow": 1000 * bar.share, "--height": `${top ? (100 * measureOf(bar.peak, measure)) / top : 0}%` }}
                        onPointerEnter={() => setPointed(i)}
                    >
                        {bars.length <= 32 && bar.share >= 1 / 20 && bar.peak.id}
                    </a>
                ))}
            </div>
            <p class="faint">
                {bar
                    ? `Shard ${bar.peak.id}${bar.shards > 1 ? `, the ${superlative} of ${count(bar.shards)} here` : ""}: ${figureOf(bar)}.`
                    : `A bar is as wide as its share of the hashes. ${top ? `The ${superlative} is shard ${tallest.peak.id}, with ${figureOf(tallest)}.` : "No requests come."}`}
            </p>
        </>
    );
}
