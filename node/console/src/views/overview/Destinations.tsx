import type { BackupDestination } from "../../api/types";
import { count, duration, moment } from "../../logic/format";
import { Card, Status } from "../../parts/Page";
import { type Column, Table } from "../../parts/Table";

const columns: Column<BackupDestination>[] = [
    { name: "Destination", class: "wide", cell: (backup) => backup.name },
    {
        name: "Newest point",
        cell: (backup) => (
            <Status
                text={backup.isRestorable ? `${duration(backup.ageMillis)} ago` : "None yet"}
                tone={backup.isBehind ? "warning" : backup.isRestorable ? "good" : "plain"}
            />
        ),
    },
    { name: "Gaps", class: "number", cell: (backup) => count(backup.gaps) },
    { name: "Last gap after", class: "extra", cell: (backup) => (backup.lastGapAfter ? moment(backup.lastGapAfter) : "–") },
];

export const Destinations = ({ backups }: { backups: BackupDestination[] }) => (
    <Card title="Backups">
        <Table label="Backups" rows={backups} id={(backup) => backup.name} columns={columns} />
    </Card>
);
