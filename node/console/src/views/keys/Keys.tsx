import { fromNotation } from "../../logic/bytes";
import { type Route, scanOf, to } from "../../logic/links";
import { Heading } from "../../parts/Page";
import { Browse } from "./Browse";
import { NewKey } from "./Editor";
import { HotKeys } from "./HotKeys";
import { KeyPage } from "./KeyPage";
import { LeasePage, Leases } from "./Leases";
import { Lock } from "./Lock";
import { Quotas } from "./Quotas";
import { Usage } from "./Usage";
import { Watch } from "./Watch";

export function Keys({ route: { path, query } }: { route: Route }) {
    const [, tab, id] = path;
    const bytes = (name: string) => fromNotation(query.get(name) ?? "");
    if (tab === "key") return <KeyPage key={`${query}`} path={bytes("key")} revision={query.get("revision")} />;
    if (tab === "new") return <NewKey prefix={bytes("prefix")} />;
    if (tab === "leases" && id) return <LeasePage key={id} id={id} />;

    const prefix = bytes("prefix");
    const isOneKey = query.has("key");
    const tabs = [
        {
            id: undefined,
            name: "Browse",
            link: to.keys(prefix),
            view: <Browse range={{ prefix, start: bytes("start"), end: bytes("end") }} />,
        },
        { id: "usage", name: "Usage", link: to.usage({ prefix }), view: <Usage scan={scanOf(query)} /> },
        { id: "quotas", name: "Quotas", link: to.quotas, view: <Quotas /> },
        { id: "watch", name: "Watch", link: to.watch(prefix), view: <Watch path={isOneKey ? bytes("key") : prefix} isOneKey={isOneKey} /> },
        { id: "hot", name: "Hot keys", link: to.hotKeys, view: <HotKeys /> },
        { id: "leases", name: "Leases", link: to.leases, view: <Leases /> },
        { id: "locks", name: "Locks", link: to.lock(), view: <Lock name={bytes("name")} /> },
    ];
    const current = tabs.find(({ id }) => id === tab) ?? tabs[0];
    return (
        <>
            <Heading title="Keys" />
            <nav class="tabs" aria-label="Keys">
                {tabs.map((tab) => (
                    <a key={tab.name} href={tab.link} aria-current={tab === current ? "page" : undefined}>
                        {tab.name}
                    </a>
                ))}
            </nav>
            {current?.view}
        </>
    );
}
