// What surrounds every view: the menu, the cluster's health, and the notice that the page's own node is gone.

import { useLayoutEffect, useRef } from "preact/hooks";
import { hasSeenRemovalOf, readOverview } from "../api/cluster";
import type { Overview, Viewer } from "../api/types";
import { clock } from "../logic/format";
import { parseRoute, type Route, to } from "../logic/links";
import { verdictOf } from "../logic/words";
import { Elsewhere } from "../parts/Elsewhere";
import { Empty, Heading, Notice, Status } from "../parts/Page";
import { hash, switchTheme, theme } from "../state/page";
import { signOut } from "../state/session";
import { useStore } from "../state/store";
import { type Load, useLoad } from "../state/useLoad";
import { Keys } from "./keys/Keys";
import { NodePage } from "./nodes/NodePage";
import { Nodes } from "./nodes/Nodes";
import { OperationPage, Operations } from "./operations/Operations";
import { OverviewPage } from "./overview/OverviewPage";
import { ShardPage } from "./shards/ShardPage";
import { Shards } from "./shards/Shards";

const menu = { Overview: to.overview, Shards: to.shards, Nodes: to.nodes, Keys: to.keys(), Operations: to.operations };

export function Frame({ viewer }: { viewer: Viewer }) {
    const address = useStore(hash);
    const route = parseRoute(address);
    const overview = useLoad("overview", readOverview, 2000);
    const isLost = overview.error?.code === "unreachable" || overview.error?.code === "shutting-down";
    const main = useRef<HTMLElement>(null);

    // After a link, the keyboard continues at the new view. After a search it stays in the search field.
    const shown = useRef(address);
    useLayoutEffect(() => {
        if (shown.current !== address && !document.activeElement?.closest("form")) {
            main.current?.focus({ preventScroll: true });
            scrollTo(0, 0);
        }
        shown.current = address;
    }, [address]);

    return (
        <>
            <button type="button" class="skip" onClick={() => main.current?.focus()}>
                Skip to the content
            </button>
            <header class="top">
                <span class="brand">
                    <img src="icon.svg" alt="" width={22} height={22} />
                    RaftKv
                </span>
                <nav aria-label="Views">
                    {Object.entries(menu).map(([name, link]) => (
                        <a key={name} href={link} aria-current={link === `#/${route.path[0] ?? ""}` ? "page" : undefined}>
                            {name}
                        </a>
                    ))}
                </nav>
                <div class="corner">
                    <Health overview={overview} />
                    {viewer.user !== null && <span class="user">{viewer.user}</span>}
                    {viewer.credential !== "certificate" && viewer.user !== null && (
                        <button type="button" class="quiet" onClick={signOut}>
                            Sign out
                        </button>
                    )}
                    <ThemeButton />
                </div>
            </header>
            <main ref={main} tabIndex={-1}>
                {isLost && <Lost overview={overview} address={address} />}
                <View route={route} overview={overview} />
            </main>
        </>
    );
}

function View({ route, overview }: { route: Route; overview: Load<Overview> }) {
    const [view, id] = route.path;
    switch (view) {
        case undefined:
            return <OverviewPage overview={overview} />;
        case "shards":
            return id ? <ShardPage key={id} id={id} /> : <Shards />;
        case "nodes":
            return id ? <NodePage key={id} name={id} overview={overview.data} /> : <Nodes overview={overview} />;
        case "keys":
            return <Keys route={route} />;
        case "operations":
            return id ? <OperationPage key={id} id={id} /> : <Operations />;
        default:
            return (
                <>
                    <Heading title="Not found" />
                    <Empty title="The console has no view at this address.">
                        <a href={to.overview}>Go to the overview</a>
                    </Empty>
                </>
            );
    }
}

function Health({ overview: { data, error } }: { overview: Load<Overview> }) {
    if (!data) return null;
    const tone = error ? "plain" : verdictOf(data).tone;
    return (
        <a href={to.overview} class="health">
            <Status tone={tone} text={error ? "Not known" : tone === "good" ? "Healthy" : tone === "warning" ? "Warning" : "Problem"} />
        </a>
    );
}

function Lost({ overview: { data, at }, address }: { overview: Load<Overview>; address: string }) {
    return (
        <Notice tone="warning" title={`${data?.node ?? "The node"}, which serves this page, does not answer.`}>
            {at && `What you see is from ${clock(at)}. `}
            {data && hasSeenRemovalOf(data.node)
                ? "The node was being removed, and a removed node does not come back."
                : "The page resumes by itself if the node comes back."}
            <Elsewhere overview={data} address={address} />
        </Notice>
    );
}

function ThemeButton() {
    const label = useStore(theme) === "dark" ? "Switch to light" : "Switch to dark";
    return (
        <button type="button" class="quiet icon" aria-label={label} title={label} onClick={switchTheme}>
            <svg viewBox="0 0 16 16" width="16" height="16" aria-hidden="true">
                <circle cx="8" cy="8" r="6.5" fill="none" stroke="currentColor" stroke-width="1.4" />
                <path d="M8 1.5a6.5 6.5 0 0 1 0 13z" fill="currentColor" />
            </svg>
        </button>
    );
}
