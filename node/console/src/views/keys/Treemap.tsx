import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { toNotation } from "../../logic/bytes";
import { plural, size } from "../../logic/format";
import { to } from "../../logic/links";
import { quotaStateOf } from "../../logic/quotas";
import { type Box, treemap } from "../../logic/treemap";
import type { Part, Scan } from "../../logic/usage";
import { ByteText } from "../../parts/ByteText";
import type { NamedQuota } from "./Quotas";

/** These sizes are in pixels. A folder that shows its parts has a title above them, and a margin on the other sides. */
const [titleHeight, margin] = [28, 4];
const [minLabelWidth, minAmountHeight, minGroupWidth] = [48, 48, 96];

interface Props {
    scan: Scan;
    quotaOf: (part: Part) => NamedQuota | undefined;
}

/** The picture is for the eye and the pointer. The table below has the same figures for keyboard and screen reader. */
export function Treemap({ tree, ...props }: Props & { tree: Part }) {
    const frame = useRef<HTMLDivElement>(null);
    const [[width, height], setSize] = useState<[number, number]>([0, 0]);
    useLayoutEffect(() => {
        const element = frame.current as HTMLDivElement;
        const resize = () => setSize([element.clientWidth, element.clientHeight]);
        const observer = new ResizeObserver(resize);
        observer.observe(element);
        resize();
        return () => observer.disconnect();
    }, []);
    return (
        <div ref={frame} class="treemap" aria-hidden="true">
            {treemap(tree.parts, width, height).map(({ item, box }, i) => (
                <Tile key={i} part={item} box={box} isTop {...props} />
            ))}
        </div>
    );
}

function Tile({ part, box, isTop, ...props }: Props & { part: Part; box: Box; isTop?: boolean }) {
    const { scan, quotaOf } = props;
    const hasLabel = box.width >= minLabelWidth && box.height >= titleHeight;
    const inner =
        box.width >= minGroupWidth && box.height >= 2 * titleHeight
            ? treemap(part.parts, box.width - 2 * margin, box.height - titleHeight - margin)
            : [];
    const isByBytes = scan.sort === "bytes";
    const about = part.isExact ? "" : "≈ ";
    const quota = quotaOf(part);
    const tip = [
        part.rest ?? toNotation(part.path.slice(0, 256)),
        `${about}${plural(part.keys, "key")}, ${about}${size(part.bytes)} live, about ${size(part.historyBytes)} of history`,
        ...(quota ? [`Quota: ${quotaStateOf(quota).text}`] : []),
    ];
    return (
        <div class="tile" style={{ left: `${box.left}px`, top: `${box.top}px`, width: `${box.width}px`, height: `${box.height}px` }}>
            <a
                href={part.rest && isTop ? to.keys(part.path) : to.usage({ ...scan, prefix: part.path })}
                tabIndex={-1}
                title={tip.join("\n")}
                class={inner.length > 0 ? "group" : part.rest ? "rest" : undefined}
                style={{ "--history": `${isByBytes ? (100 * part.historyBytes) / part.weight : 0}%` }}
            >
                {hasLabel && (
                    <>
                        <span class="name">
                            {quota && <span class={`status ${quotaStateOf(quota).tone}`} />}
                            {part.rest ?? <ByteText bytes={part.name} maxBytes={64} />}
                        </span>
                        {box.height >= minAmountHeight && (
                            <span class="amount">
                                {isByBytes && part.historyBytes > 0 ? "≈ " : about}
                                {isByBytes ? size(part.weight) : plural(part.weight, "key")}
                            </span>
                        )}
                    </>
                )}
            </a>
            {inner.map(({ item, box }, i) => (
                <Tile key={i} part={item} box={{ ...box, left: box.left + margin, top: box.top + titleHeight }} {...props} />
            ))}
        </div>
    );
}
