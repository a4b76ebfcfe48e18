import { useState } from "preact/hooks";
import type { Finding, Overview } from "../../api/types";
import { isAbout, remedyOf, viewOf } from "../../logic/findings";
import { plural } from "../../logic/format";
import { worstFirst } from "../../logic/words";
import { Card, Status } from "../../parts/Page";
import { mayMonitor, session } from "../../state/session";

/** More findings would push the first chart off a laptop's screen. */
const maxShownAtFirst = 3;

export function Findings({ overview }: { overview: Overview }) {
    const { findings, omittedFindings } = overview;
    const [showsAll, setShowsAll] = useState(false);
    const toggle = findings.length > maxShownAtFirst && (
        <button type="button" class="link" aria-expanded={showsAll} onClick={() => setShowsAll(!showsAll)}>
            {showsAll ? "Show fewer" : `Show ${findings.length - maxShownAtFirst} more`}
        </button>
    );
    return (
        <Card title="What to do" tools={toggle}>
            <ul class="findings">
                {worstFirst(findings)
                    .slice(0, showsAll ? undefined : maxShownAtFirst)
                    .map((finding) => (
                        <li key={finding.text}>
                            <Status text={finding.text} tone={finding.severity} />
                            <p>
                                <span>
                                    {remedyOf(finding)} <Link finding={finding} overview={overview} />
                                </span>
                                {finding.page && <span class="faint">Manual: {finding.page}</span>}
                            </p>
                        </li>
                    ))}
            </ul>
            {showsAll && omittedFindings > 0 && <p class="faint">The list omits {plural(omittedFindings, "more finding")}.</p>}
        </Card>
    );
}

function Link({ finding, overview }: { finding: Finding; overview: Overview }) {
    if (isAbout("backups", finding)) {
        return (
            <button type="button" class="link" onClick={() => document.querySelector("[aria-label='Last backup']")?.scrollIntoView()}>
                Show the backups
            </button>
        );
    }
    const view = viewOf(finding, overview, mayMonitor(session.value.viewer));
    return (
        view && (
            <a class="link" href={view.link}>
                Show {view.name}
            </a>
        )
    );
}
