import type { Overview } from "../api/types";
import { atNode } from "../logic/links";

const maxLinks = 5;

/** Links to the view at `address` in the consoles of the other nodes. */
export function Elsewhere({ overview, address }: { overview: Overview | undefined; address: string }) {
    const others = (overview?.nodes ?? []).filter(
        (node) => node.answers && node.name !== overview?.node && atNode(node.clientUrl, address),
    );
    if (others.length === 0) return null;
    return (
        <span class="elsewhere">
            Open this view at
            {others.slice(0, maxLinks).map((node) => (
                <a key={node.name} class="button" href={atNode(node.clientUrl, address) ?? ""}>
                    {node.name}
                </a>
            ))}
        </span>
    );
}
