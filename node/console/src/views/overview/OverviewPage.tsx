import { useMemo } from "preact/hooks";
import type { History, Overview, Points } from "../../api/types";
import { byName, day, duration, latency, rate, size } from "../../logic/format";
import { to } from "../../logic/links";
import { verdictOf } from "../../logic/words";
import { Chart } from "../../parts/Chart";
import { Loaded } from "../../parts/Loaded";
import { Card, Heading, Status } from "../../parts/Page";
import { mayMonitor, session } from "../../state/session";
import type { Load } from "../../state/useLoad";
import { Destinations } from "./Destinations";
import { Findings } from "./Findings";
import { Waits } from "./Waits";

export const OverviewPage = ({ overview }: { overview: Load<Overview> }) => (
    <Loaded of={overview}>
        {(data) => (
            <>
                <Verdict overview={data} isOld={overview.error !== undefined} />
                {data.findings.length > 0 && <Findings overview={data} />}
                <Charts history={data.history} />
                <div class="three">
                    <Members overview={data} />
                    <Backup overview={data} />
                    <Certificates overview={data} />
                </div>
                {data.backups.length ? <Destinations backups={data.backups} /> : null}
            </>
        )}
    </Loaded>
);

function Verdict({ overview, isOld }: { overview: Overview; isOld: boolean }) {
    const verdict = isOld ? ({ text: "The cluster's health is not known", tone: "plain" } as const) : verdictOf(overview);
    const limit = mayMonitor(session.value.viewer) ? "" : " Some findings are shown only to the role raftkv:monitor.";
    const tolerance = !isOld && overview.faultTolerance ? `${overview.faultTolerance.text} ` : "";
    return (
        <Heading
            title="Overview"
            heading={<Status {...verdict} />}
            below={`${tolerance}Cluster ${overview.clusterId}, as ${overview.node} sees it.${limit}`}
        />
    );
}

function Charts({ history }: { history: History }) {
    const times = useMemo(
        () => history.reads.map((_, i, all) => (Date.parse(history.endsAt) - (all.length - 1 - i) * history.stepMillis) / 1000),
        [history],
    );
    return (
        <div class="charts">
            <Chart
                title="Requests a second"
                times={times}
                format={rate}
                lines={[
                    { name: "Reads", colour: "--accent", points: history.reads },
                    { name: "Writes", colour: "--second", points: history.writes },
                    { name: "Failed", colour: "--problem", points: history.failures, isAlarm: true },
                ]}
            />
            <Chart
                title="Size"
                times={times}
                format={size}
                isBytes
                lines={[{ name: "Stored, after compression", colour: "--accent", points: history.bytes }]}
            />
            <Latency title="Latency of reads" times={times} median={history.readP50Millis} tail={history.readP99Millis} />
            <Latency title="Latency of writes" times={times} median={history.writeP50Millis} tail={history.writeP99Millis} />
            <Waits history={history} times={times} />
        </div>
    );
}

function Latency({ title, times, median, tail }: { title: string; times: number[]; median: Points; tail: Points }) {
    const lines = [
        { name: "Median", colour: "--accent", points: median },
        { name: "99th percentile", colour: "--second", points: tail },
    ];
    return <Chart title={title} times={times} format={latency} isLogarithmic lines={lines} />;
}

function Members({ overview: { nodes } }: { overview: Overview }) {
    const releases = [...new Set(nodes.flatMap((node) => node.release ?? []))].sort();
    return (
        <Card title="Nodes">
            <p class="figure">
                <a href={to.nodes}>
                    {nodes.filter((node) => node.answers).length} of {nodes.length} answer
                </a>
            </p>
            <p class="faint">
                {releases.length > 1 ? `They run releases ${releases.join(" and ")}.` : `Release ${releases[0] ?? "unknown"}.`}
            </p>
        </Card>
    );
}

const Backup = ({ overview: { backup } }: { overview: Overview }) => (
    <Card title="Last backup">
        <p class="figure">{backup ? `${duration(backup.ageMillis)} ago` : "None reported"}</p>
        <p class="faint">{backup ? "The age of the newest point to restore." : "Take one with shardctl backup save."}</p>
    </Card>
);

function Certificates({ overview: { nodes } }: { overview: Overview }) {
    const all = nodes
        .toSorted(byName)
        .flatMap((node) => (node.certificates ?? []).map((certificate) => ({ ...certificate, node: node.name })));
    const first = all.sort((a, b) => Date.parse(a.expires) - Date.parse(b.expires))[0];
    const left = first ? Date.parse(first.expires) - Date.now() : 0;
    return (
        <Card title="Certificates">
            <p class="figure">{!first ? "None" : left > 0 ? `${duration(left)} left` : "Expired"}</p>
            <p class="faint">
                {first ? `First to end: ${first.node} for ${first.port}, ${day(first.expires)}.` : "No node reports a port with TLS."}
            </p>
        </Card>
    );
}
