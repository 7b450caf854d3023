/* SPDX-License-Identifier: Apache-2.0 */
/* The problems that the status reports, the most urgent first.
 *
 *     PROBLEM(name, severity, alarm, alert, reason, action, page of the documentation)
 *
 * Scripts rely on the names. OUTAGE is for the whole cluster, CRITICAL for some tables; clients see both as
 * "critical". A node that raises the alarm has the problem. The alert is its counterpart in
 * monitoring/alerts.yml. {db}, {table} and {name} stand for the first affected table and its
 * transaction or job, {participant} for the participant ("ID" if there are several), and {replicas} for the
 * highest possible replication_num. {buckets} gives the flags of a rebucketing, and {txn} the flag
 * that selects the first transaction, or all if that has no id.
 * Each user of this list defines PROBLEM and includes the file, which therefore
 * has no guard.
 *
 * Commands are in backquotes. The text after {?down} appears only if one of the problem's nodes has that
 * condition, that after {?tables} only if the problem lists tables, and that after {?} always. Advice that
 * can lose data says so. If it gives up a node, it belongs after one of the first four of these conditions:
 *
 *     {?gone}                   no node has reached any of the problem's nodes for STATUS_GONE_S
 *     {?gone_without_majority}  they are gone, and the remaining voters are no majority
 *     {?replaceable}            running participants have all rows of the problem's participants
 *     {?gone_and_replaceable}   they are both gone and replaceable
 *     {?irreplaceable}          one of them may have rows that no running participant has
 *     {?awaited}                repair waits for zones or hosts, which {awaited} names
 *     {?shared_zone}            the problem has several participants, all in the zone {shared_zone}
 *
 * {awaited} and {shared_zone} may only follow their conditions. */
#ifndef PROBLEM
#define PROBLEM(...)
#endif
/* clang-format off */

PROBLEM(log_is_old, OUTAGE, 0, "TidegateLogIsOld",
    "The coordinators' log lacks commits that participants have seen, because a coordinator was started from an old copy of its directory. Any table may lack rows, so all refuse reads and loads. Nothing is deleted.",
    "Read the runbook first: a recovery can lose commits, and is wrong if you restored nothing or if the cluster worked after the restore. Otherwise stop the coordinators, and copy their directories. Run `tidegate-coordinator --config FILE --recover-alone --accept-loss` on the one that has the newer log, usually the one that is down; do not choose by term. If that log is gone, run it on the leader, which loses the missing commits.",
    "runbook.md#a-coordinator-has-an-old-directory")
PROBLEM(other_cluster, OUTAGE, ALARM_OTHER_CLUSTER, "TidegateOtherCluster",
    "Nodes with the data of another cluster contacted these coordinators in the last two minutes. If all coordinators lost their directories, they have formed a new, empty cluster, and those nodes hold your tables. Nothing is deleted.",
    "Do not empty those nodes, and load nothing. Stop the coordinators, and give them their old directories, which loses what was loaded into the new cluster; if those are gone, restore a backup. If this is the right cluster, stop the nodes that log other_cluster, or correct their coordinators option.",
    "runbook.md#all-coordinators-lost")
PROBLEM(no_leader, OUTAGE, 0, "TidegateNoLeader",
    "No coordinator leads, so nothing can be committed, and only reads with consistency=local work.",
    "{?down}Start the coordinators that have stopped. {?}Check the logs and clocks of those that run, and the network between them. {?gone_without_majority}If the disks of a majority are lost for good, recover from a survivor as the runbook describes, which can lose acknowledged commits; do not bootstrap again.",
    "runbook.md#coordinator-down")
PROBLEM(coordinators_full, OUTAGE, 0, "TidegateDiskFilling",
    "No majority of the coordinators is running and has disk space, so new loads are refused.",
    "Add disk space on these hosts. If a participant shares the disk, the runbook says how to free some. {?down}Start the coordinators that have stopped.",
    "runbook.md#disk-full")
PROBLEM(no_participants, OUTAGE, 0, "TidegateNodeDown",
    "The leader reaches no participant, so nothing can be loaded or read.",
    "{?down}Start the participants that have stopped. {?}The logs of running participants say why they cannot register; check the network too. {?irreplaceable}Keep their data directories: rows that are in none of them can come only from a backup.",
    "runbook.md#participant-down")
PROBLEM(state_full, OUTAGE, 0, "TidegateStateNearLimit",
    "The metadata has reached state_memory_max, so new loads are refused.",
    "Raise state_memory_max on every coordinator. The metadata grows with labels, jobs and tablets, including those in `tidegate recycle-bin`.",
    "problems.md#tidegatestatenearlimit")
PROBLEM(label_memory_full, OUTAGE, 0, "TidegateArchiveFailing",
    "Finished transactions that wait to be archived have reached label_memory_max, so new loads are refused.",
    "Bring back the participants that hold the archive, or make room on them.",
    "runbook.md#archive-full-or-lost")
PROBLEM(tables_unreadable, CRITICAL, 0, "TidegateTabletsWithoutQuorum",
    "Some tablets of these tables have no healthy replica on a running participant, so their reads and loads fail.",
    "{?down}Start the participants that have stopped. {?unreachable}Check the network to the participants that are unreachable. {?full}Make room on the participants that are full. {?verifying}Wait for those that are verifying, as after --recover-alone or --rejoin. {?}`tidegate node list` counts the replicas that await repair. {?incomplete}If all stay incomplete, follow the runbook. {?gone}Only if they are gone for good, replace them as the runbook describes. Their rows must then come from a backup or their source. To give those rows up, which cannot be undone: `tidegate declare-lost {db} {table}`",
    "runbook.md#lost-data")
PROBLEM(tables_without_quorum, CRITICAL, 0, "TidegateTabletsWithoutQuorum",
    "Some tablets of these tables lack a majority of healthy replicas with disk space, so their loads fail.",
    "{?down}Start the participants that have stopped. {?unreachable}Check the network to the participants that are unreachable. {?full}Make room on the participants that are full. {?}Lagging replicas catch up by themselves.",
    "runbook.md#participant-down")
PROBLEM(precommitted_rows_lost, CRITICAL, 0, "TidegateTabletsUnderReplicated",
    "No participant has some of the acknowledged rows of these transactions, so their commits fail. Their tables are not affected.",
    "If a participant has just rejoined with a directory that has the rows, wait until it is repaired. Otherwise abort each transaction, which loses the rest of its rows too, and load them all again from their source: `tidegate txn abort --db {db} --txn {name}`",
    "runbook.md#precommitted-rows-lost")
PROBLEM(tables_overloaded, CRITICAL, 0, "TidegateLoadsDelayed",
    "Compaction of these tables is too far behind, so their loads wait and may be refused.",
    "Compaction needs twice disk_reserve_bytes free. If it has that, send fewer loads or less data, or add participants.",
    "tuning.md#back-pressure")
PROBLEM(too_many_transactions, CRITICAL, 0, "TidegateTooManyTransactions",
    "The databases of these tables have max_running_txn_num_per_db unfinished transactions, so new loads are refused.",
    "Restart the job that should commit them, or raise the limit. `tidegate txn list --db {db}` has their labels. An abort discards their rows, so only for a job that is gone for good: `tidegate txn abort --db {db} --prefix PREFIX --older-than SECONDS`",
    "runbook.md#too-many-transactions")
PROBLEM(publish_stuck, CRITICAL, 0, "TidegatePublishStuck",
    "Replicas have not bound these commits for over a minute, so reads may fail.",
    "Look for participants that are down, or whose disks are full or hang. Publishing resumes when they recover.",
    "problems.md#tidegatepublishstuck")
PROBLEM(replicas_differ, CRITICAL, 0, "TidegateReplicasDiffer",
    "Replicas of these tables return different rows, and no majority agrees.",
    "Keep the logs, and follow the runbook to find the participant with the wrong rows.",
    "runbook.md#replicas-differ")
PROBLEM(clock_behind_log, CRITICAL, 0, "TidegateClockBehindLog",
    "The leader's clock is behind the time of the last commit: it was ahead earlier, or is behind now. Until it catches up, commits get wrong times, and reads as of a time and reads of tables with a row TTL are refused. No rows are lost.",
    "Check the clocks of the coordinators, and correct them if they are wrong. If they are right, wait for as long as the metric tidegate_clock_behind_seconds says, or move to a new cluster with a backup. Do not set the clocks ahead.",
    "runbook.md#the-clock-was-wrong")
PROBLEM(work_quarantined, CRITICAL, 0, "TidegateWorkQuarantined",
    "This work does not run, because nodes kept dying while it ran, or because the option quarantine names it. Each entry says what suffers. Nothing is deleted.",
    "If an entry shows a time, the work is tried again then; report its crash. To end that quarantine earlier, restart the nodes that died, one at a time and with SIGTERM. Remove any other entry from the option on all coordinators.",
    "runbook.md#a-node-keeps-crashing")
PROBLEM(coordinator_diverged, CRITICAL, 0, "TidegateCoordinatorsDiffer",
    "The state of these coordinators differs from that of the others, because of a bug or faulty memory, or because coordinators were started from old copies of their directories. If one of them leads, tables, labels and grants may change, and loads may store wrong values.",
    "If coordinators were restored from old copies, stop the one that was down meanwhile, even if it is not listed here; the commits that only it has are lost. Otherwise stop the listed one. Keep its directory and log, and replace it as the runbook describes.",
    "runbook.md#coordinators-differ")
PROBLEM(coordinators_differ, CRITICAL, 0, "TidegateCoordinatorsDiffer",
    "The states of these coordinators differ, because of a bug or faulty memory, and no majority agrees. The leader's state may be the wrong one.",
    "Keep their directories and logs. Start the coordinators that are down, and run the same build on all, so that a majority can decide. If none does, follow the runbook.",
    "runbook.md#coordinators-differ")
PROBLEM(leader_not_responding, WARNING, 0, "TidegateNoLeader",
    "The leader did not report the status. It is busy, has just failed, cannot be reached from here, or runs an older version.",
    "Try again, or ask it directly: `tidegate status --url ADDRESS`",
    "runbook.md#coordinator-down")
PROBLEM(coordinator_down, WARNING, 0, "TidegateNodeDown",
    "These coordinators do not respond. Loads and reads need a majority of the coordinators.",
    "Check their hosts and logs. Start those that have stopped, and restart any that hang. {?gone}If a disk is lost, start the node at its old address with an empty one. It joins under a new ID.",
    "runbook.md#coordinator-down")
PROBLEM(participant_down, WARNING, 0, "TidegateNodeDown",
    "These participants do not respond.",
    "Check their hosts and logs. Start those that have stopped, and restart any that hang. {?awaited}Repair waits for {awaited} to return, because there is no spare zone or host. If a zone is gone for good, add participants in a new zone, or check that the others have room for its replicas. Then run `tidegate node decommission ID` for each of its participants; see \"Zone down\" in the runbook. {?irreplaceable}Keep their data directories: some of their rows are on no running participant, and could otherwise come only from a backup. {?replaceable}Other participants have all their data, so a lost or corrupt directory can be replaced. {?gone_and_replaceable}If a host is gone for good, add a participant in its place. Then drop the old one, whose directory can never be used again: `tidegate node drop {participant}`",
    "runbook.md#participant-down")
PROBLEM(disk_stalled, WARNING, 0, "TidegateDiskStalled",
    "Syncs of these nodes hang. Requests avoid them wherever the other nodes have a quorum.",
    "{?shared_zone}The listed participants are all in zone \"{shared_zone}\", so first check what they share, such as storage or an uplink. {?}Check their disks and kernel logs. They are used again when their disks respond.",
    "runbook.md#slow-node")
PROBLEM(link_down, WARNING, 0, "TidegateLinkDown",
    "These nodes run, but have no connection to some other node. Requests avoid them wherever the other nodes have a quorum.",
    "{?shared_zone}The listed participants are all in zone \"{shared_zone}\", so first check what they share, such as storage or an uplink. {?}Check the firewalls and routes between the nodes; the fault may be at either end of the link.",
    "runbook.md#slow-node")
PROBLEM(node_slow, WARNING, 0, "TidegateNodeSlow",
    "These nodes are much slower than the others, lose packets or keep pausing. Requests avoid them wherever the other nodes have a quorum.",
    "{?shared_zone}The listed participants are all in zone \"{shared_zone}\", so first check what they share, such as storage or an uplink. {?}Check their disks, network and CPU. They are used again when they recover. For the details: `tidegate node list` or `tidegate coordinator list`",
    "runbook.md#slow-node")
PROBLEM(disk_full, WARNING, 0, "TidegateDiskFilling",
    "These nodes have less than disk_reserve_bytes free. A participant then stores no loads, and a coordinator does not lead.",
    "Add disk space, or free some as the runbook describes. Old versions take space, and so does what `tidegate recycle-bin` lists.",
    "runbook.md#disk-full")
PROBLEM(disk_filling, WARNING, ALARM_DISK_FILLING, "TidegateDiskFilling",
    "These nodes have less than twice disk_reserve_bytes free, or will run out of space within four hours.",
    "Add disk space, or free some as the runbook describes. Old versions take space, and so does what `tidegate recycle-bin` lists.",
    "runbook.md#disk-full")
PROBLEM(store_near_limit, WARNING, ALARM_STORE_NEAR_LIMIT, "TidegateStoreNearLimit",
    "A file of these participants uses over 60% of its maximum size. Compaction may stop at 75%, and loads near 100%.",
    "Raise or remove meta_map_bytes and blocks_map_bytes, and restart the participant.",
    "runbook.md#file-size-limit")
PROBLEM(coordinator_lagging, WARNING, 0, "TidegateCoordinatorLagging",
    "These coordinators are over five seconds behind the leader's log, so commits may depend on all others.",
    "Check their disks and logs. One that has just started catches up by itself.",
    "runbook.md#slow-or-cut-off-coordinator")
PROBLEM(clock_skew, WARNING, 0, "",
    "The clocks of these coordinators differ from the median of the others by over half a second.",
    "Synchronize the clocks, for example with chrony. A coordinator whose clock differs does not lead.",
    "runbook.md#coordinator-down")
PROBLEM(tables_under_replicated, WARNING, 0, "TidegateTabletsUnderReplicated",
    "Some tablets of these tables have fewer usable replicas than replication_num.",
    "{?down}Start the participants that have stopped. {?unreachable}Check the network to the participants that are unreachable. {?full}Make room on the participants that are full. {?awaited}Repair waits for {awaited} to return. {?}Repair is automatic if there are enough participants. To follow it: `tidegate node list`",
    "problems.md#tidegatetabletsunderreplicated")
PROBLEM(repair_lacks_space, WARNING, 0, "",
    "Replicas cannot be replaced or added, because these participants lack the space for them. Repair fills a disk to 85%, or to 90% for a tablet without a quorum.",
    "Enlarge their disks, add participants, or free some space. Repair then continues by itself.",
    "runbook.md#disk-full")
PROBLEM(recycle_bin_under_replicated, WARNING, 0, "TidegateTabletsUnderReplicated",
    "Some tablets of these dropped tables have too few usable replicas, which can hold up a decommission.",
    "{?down}Start the participants that have stopped. {?}Repair needs a surviving replica. To list the tables: `tidegate recycle-bin`",
    "problems.md#tidegatetabletsunderreplicated")
PROBLEM(too_few_participants, WARNING, 0, "TidegateTabletsUnderReplicated",
    "The replication_num of these tables exceeds the number of participants, so their missing replicas cannot be replaced.",
    "Add participants. Or accept fewer copies until you raise the number again; with fewer than three, loads stop while a replica is down: `ALTER TABLE {db}.{table} SET (\"replication_num\" = \"{replicas}\")`",
    "operations.md#change-the-number-of-replicas")
PROBLEM(single_replica, WARNING, 0, "",
    "These tables have one replica, so each stops when any of its participants does, and is lost with a disk.",
    "Add replicas: `ALTER TABLE {db}.{table} SET (\"replication_num\" = \"{replicas}\")`",
    "operations.md#change-the-number-of-replicas")
PROBLEM(zone_loss_stops_loads, WARNING, 0, "TidegateZoneLossStopsLoads",
    "The nodes have zones, but the loss of one zone would stop loads, or might because a node has no zone.",
    "{?no_zone}Set the option zone on each node that has none, and restart it. {?critical_zone}Losing the zone of a coordinator that is marked critical_zone would leave no majority. Run coordinators in three zones, with fewer than half in each: `tidegate coordinator list` shows their zones. {?tables}These tables need three replicas in three zones, and the default write_quorum. Replicas move by themselves once each zone has a running participant with free space: `tidegate node list` shows the zones.",
    "deployment.md#three-zones")
PROBLEM(replicas_differed, WARNING, ALARM_MISMATCH, "TidegateReplicasDiffer",
    "Replicas of a tablet returned different rows in the last six hours. That means a bug or faulty memory.",
    "Keep the logs. Those of this coordinator name the tablet and the participants.",
    "runbook.md#replicas-differ")
PROBLEM(recent_crashes, WARNING, 0, "TidegateNodeCrashed",
    "These nodes crashed in the last six hours. Each entry names the work that was running.",
    "Save the lines with `ERROR crash` from the nodes' logs, and report them.",
    "runbook.md#a-node-keeps-crashing")
PROBLEM(nodes_killed, WARNING, 0, "TidegateNodeCrashed",
    "These participants were killed at least three times in a row, last within six hours, as by the OOM killer or a failed liveness probe.",
    "If the kernel log names the OOM killer, lower memory_bytes or give them more memory. Their log lines with `crash was_running` name the work that ran. A restart with SIGTERM ends the warning.",
    "runbook.md#a-node-keeps-crashing")
PROBLEM(work_stalled, WARNING, 0, "TidegateWorkStalled",
    "A flush or a round of an export has made no progress for stall_report_s. A stalled flush makes reads slower and finally delays loads; a stalled export falls behind.",
    "Check the disks of these participants. If they work, restart the participants one at a time, and report the problem.",
    "runbook.md#disk-stalled")
PROBLEM(corruption_found, WARNING, ALARM_CORRUPTION, "TidegateCorruptionFound",
    "The scrubber found corrupt data on these participants in the last six hours. Other replicas repair it, if the table has any; otherwise those rows need a backup.",
    "Check the kernel log and the disk. If it happens again, use `tidegate node decommission`.",
    "problems.md#tidegatecorruptionfound")
PROBLEM(snapshots_refused, WARNING, ALARM_SNAPSHOTS_REFUSED, "TidegateSnapshotsRefused",
    "These coordinators could not restore their own snapshots, so their logs grow.",
    "Take a backup, and report the log line \"refused a snapshot\" as a bug.",
    "runbook.md#snapshots-refused")
PROBLEM(state_near_limit, WARNING, 0, "TidegateStateNearLimit",
    "The metadata uses over 80% of state_memory_max. At the limit, new loads are refused.",
    "Raise state_memory_max on every coordinator. The metadata grows with labels, jobs and tablets, including those in `tidegate recycle-bin`.",
    "problems.md#tidegatestatenearlimit")
PROBLEM(partitions_near_limit, WARNING, 0, "TidegateNearLimit",
    "A table has 80% of the partitions, tablets or partition values that one table can have. At the limit, loads that need a new partition fail.",
    "Continue {db}.{table} in a table with wider partitions or fewer buckets, or keep fewer old partitions. What `tidegate recycle-bin` lists counts too.",
    "problems.md#tidegatenearlimit")
PROBLEM(tablets_near_limit, WARNING, 0, "TidegateTabletsNearLimit",
    "The cluster has 80% of the tablets or tables that max_tablets allows. At the limit, no table or partition is added.",
    "Raise max_tablets, or give new tables and partitions fewer buckets. What `tidegate recycle-bin` lists counts too.",
    "problems.md#tidegatetabletsnearlimit")
PROBLEM(databases_near_limit, WARNING, 0, "TidegateNearLimit",
    "The cluster has 80% of the databases that it can have. At the limit, none is added.",
    "Put new tables into existing databases. What `tidegate recycle-bin` lists counts too.",
    "problems.md#tidegatenearlimit")
PROBLEM(jobs_near_limit, WARNING, 0, "TidegateNearLimit",
    "The cluster has 80% of the load jobs and exports that it can have. At the limit, none is added.",
    "Look for jobs that are no longer needed with `SHOW ROUTINE LOAD` and `SHOW EXPORT`. Paused ones count too.",
    "problems.md#tidegatenearlimit")
PROBLEM(savepoints_near_limit, WARNING, 0, "TidegateNearLimit",
    "These tables have 80% of the savepoints that a table can have. At the limit, none is added.",
    "Keep fewer savepoints of {db}.{table}, and use backups for older states.",
    "problems.md#tidegatenearlimit")
PROBLEM(auto_increment_near_limit, WARNING, 0, "TidegateNearLimit",
    "These tables have used 80% of the values of their AUTO_INCREMENT column. At the limit, loads that need a value fail.",
    "Continue {db}.{table} in a table whose column is a BIGINT with a low start.",
    "problems.md#tidegatenearlimit")
PROBLEM(export_files_near_limit, WARNING, 0, "TidegateNearLimit",
    "An export of these tables has 80% of the files or Iceberg partitions that it can have. At the limit, it fails.",
    "Give {db}.{table} a coarser export.partition_by, or raise its export's file_rows. If it keeps growing, continue in a new location or table, but keep the old files: only they have the partitions that the table no longer has.",
    "problems.md#tidegatenearlimit")
PROBLEM(reverts_near_limit, WARNING, 0, "TidegateNearLimit",
    "These tables store 80% of the reverted loads that a table can store. At the limit, no further load is reverted.",
    "Rewrite {db}.{table} with `tidegate recluster --buckets`. The loads count until the versions before that have expired, including savepoints and what `tidegate recycle-bin` lists.",
    "problems.md#tidegatenearlimit")
PROBLEM(transactions_near_limit, WARNING, 0, "TidegateNearLimit",
    "The databases of these tables have 80% of the unfinished transactions that max_running_txn_num_per_db allows. At the limit, new loads are refused.",
    "Restart the jobs that should commit them; `tidegate txn list --db {db}` has their labels. An abort discards their rows, so only for a job that is gone for good: `tidegate txn abort --db {db} --prefix PREFIX --older-than SECONDS`",
    "runbook.md#too-many-transactions")
PROBLEM(column_ids_near_limit, WARNING, 0, "TidegateNearLimit",
    "These tables have had 80% of the columns that a table can get over its lifetime. At the limit, none is added.",
    "Continue {db}.{table} in a new table.",
    "problems.md#tidegatenearlimit")
PROBLEM(renames_near_limit, WARNING, 0, "TidegateNearLimit",
    "Within the longest retention of a table, the cluster has had 80% of the renames and drops that it remembers. Beyond the limit, older positions in the feeds of their databases expire, as do reads by time of reused names.",
    "Replace rows with INSERT OVERWRITE instead of replacing tables, or shorten the longest retention, which deletes older versions.",
    "problems.md#tidegatenearlimit")
PROBLEM(archive_failing, WARNING, ALARM_ARCHIVE_FAILING, "TidegateArchiveFailing",
    "Finished transactions could not be archived in the last minutes. They accumulate until new loads are refused.",
    "Bring back the participants that hold the archive, or make room on them.",
    "runbook.md#archive-full-or-lost")
PROBLEM(compaction_failing, WARNING, ALARM_COMPACTION_FAILING, "TidegateCompactionFailing",
    "Compaction failed on these participants in the last minutes, so reads get slower.",
    "Remove the cause that each entry or the participant's log names; compaction is retried by itself. The warning ends within three minutes of the last failure.",
    "problems.md#tidegatecompactionfailing")
PROBLEM(tablets_too_large, WARNING, 0, "",
    "These tables have tablets above 8 GiB, which are slow to compact, repair and move.",
    "Give the partition more buckets; loads can continue: `tidegate recluster {db}.{table} {buckets}`",
    "runbook.md#check-the-size-of-tablets")
PROBLEM(overloaded, WARNING, ALARM_OVERLOADED, "TidegateOverloaded",
    "These participants receive loads faster than their disks, CPUs or memory allow, so loads have to wait.",
    "Send less, or add participants. If the traffic is as usual, check what else uses the disks, CPUs and network, and whether loads_memory_bytes is too low.",
    "tuning.md#overload")
PROBLEM(loads_failing, WARNING, ALARM_LOADS_FAILING, "TidegateLoadsFailing",
    "Over 5% of the loads that a participant received in the last two minutes failed, not counting invalid requests and bad rows.",
    "Look up their reasons under Failed loads in the console, or with `GET /api/_load_errors`. The warning ends within two minutes of the last failure.",
    "problems.md#tidegateloadsfailing")
PROBLEM(loads_rejected, WARNING, ALARM_LOADS_REJECTED, "TidegateLoadsFailing",
    "Clients keep sending loads or statements that are rejected for bad rows, an invalid request or a conflict. No node is at fault.",
    "Correct the clients. Failed loads in the console, or `GET /api/_load_errors`, has the tables, users and reasons. The warning ends within two minutes of the last rejection.",
    "problems.md#tidegateloadsfailing")
PROBLEM(reads_failing, WARNING, ALARM_READS_FAILING, "",
    "Over 5% of the reads and queries that these participants received in the last two minutes failed, not counting invalid requests.",
    "The clients' errors have the cause, usually a lack of memory there, or an unreachable replica on another participant. The warning ends within two minutes of the last failure.",
    "problems.md#reads_failing")
PROBLEM(loads_delayed, WARNING, ALARM_LOADS_DELAYED, "TidegateLoadsDelayed",
    "Loads were delayed or refused in the last two minutes, because compaction or archiving cannot keep up.",
    "Send fewer loads or less data, or add participants.",
    "tuning.md#back-pressure")
PROBLEM(precommit_expired, WARNING, 0, "TidegatePrecommitExpired",
    "These loads were acknowledged, but their transactions timed out, so their rows were discarded. The rows are lost if a job relied on them. A killed client leaves harmless ones behind.",
    "Compare each table with its source, and load what is missing. The warning ends after seven days. To end it now: `tidegate txn dismiss --db {db} {txn}`",
    "problems.md#tidegateprecommitexpired")
PROBLEM(transaction_stuck, WARNING, 0, "TidegateTransactionStuck",
    "These transactions have been open for over 30 minutes.",
    "Restart the job that owns each. An abort discards its rows, and a job that has checkpointed them does not send them again. Only if no job will commit it: `tidegate txn abort --db {db} --txn {name}`",
    "problems.md#tidegatetransactionstuck")
PROBLEM(rebucketing_waiting, WARNING, 0, "",
    "The rebucketing of these tables waits for a transaction. Loads are not held back meanwhile.",
    "It continues at the next checkpoint of a running job. Restart a job that has stopped. An abort discards the transaction's rows, so only if no job will commit it: `tidegate txn abort --db {db} --txn {name}`",
    "problems.md#rebucketing_waiting")
PROBLEM(writer_overdue, WARNING, 0, "TidegateWriterOverdue",
    "The writers of these tables have missed the deadlines that they declared, so all tables that they write may be stale. Each has stopped, cannot reach its source, or is behind.",
    "Check the writer's log, and start it if it has stopped; its source may be retaining data for it. Only if it is gone for good: `tidegate clear-writer {db}.{table}`",
    "runbook.md#a-mirror-is-overdue")
PROBLEM(tables_stopped, WARNING, 0, "TidegateTablesStopped",
    "Their writers have stopped updating these tables, which are stale or missing until someone acts.",
    "For a mirror, `SELECT name, reason FROM {db}._mirror WHERE state = 'skipped'` has each cause and its remedy. For another writer, read its log.",
    "problems.md#tidegatetablesstopped")
PROBLEM(tables_incomplete, WARNING, 0, "TidegateTablesIncomplete",
    "Their writers are still loading or changing these tables, which are stale or missing until then.",
    "Wait, and check that the writer runs. Only if it is gone for good: `tidegate clear-writer {db}.{name}`",
    "problems.md#tidegatetablesincomplete")
PROBLEM(upgrade_refuses_writes, WARNING, 0, "TidegateUpgradeRefusesWrites",
    "The cluster is below feature level 6. That level would have refused recent writes of these tables and Routine Loads, because they changed values, dropped fields or deletes, or skipped offsets of Kafka Connect.",
    "Correct each case before the level rises. The console's page Failed loads and `GET /api/_load_errors` show many of the loads, until a node restarts. Set options on the load, connector or job, because a table stores them only at level 6. For changed values, widen the column, correct the writer, or set `exact` to false. For dropped fields, add the columns or set `ignore_unknown_fields`. For skipped tombstones, set `ignore_tombstones` if their rows may stay. For skipped offsets, send `allow_offset_gaps` only if the topic has real gaps. If a job is listed with a remedy, it will pause until you apply that and resume it. A table stays listed for a day, but its count stops rising once it is corrected.",
    "problems.md#tidegateupgraderefuseswrites")
PROBLEM(routine_load_paused, WARNING, 0, "TidegateRoutineLoadPaused",
    "An error has paused these Routine Loads.",
    "`SHOW ROUTINE LOAD FOR {db}.{name}` has the reason. Correct it, then: `RESUME ROUTINE LOAD FOR {db}.{name}`",
    "problems.md#tidegateroutineloadpaused")
PROBLEM(routine_load_retrying, WARNING, 0, "TidegateRoutineLoadRetrying",
    "The tasks of these Routine Loads fail and are retried.",
    "OtherMsg has the last error: `SHOW ROUTINE LOAD FOR {db}.{name}`",
    "runbook.md#a-routine-load-is-overdue")
PROBLEM(routine_load_losing_values, WARNING, 0, "TidegateRoutineLoadLosingValues",
    "In the last hour, these Routine Loads skipped bad rows, or kept them in their rejected_table.",
    "Open the ErrorLogUrls of `SHOW ROUTINE LOAD FOR {db}.{name}`, correct the producer or the job, and send the rows again.",
    "problems.md#tidegateroutineloadlosingvalues")
PROBLEM(routine_load_unfilled_columns, WARNING, 0, "TidegateRoutineLoadUnfilledColumns",
    "These Routine Loads have added columns for Debezium's events. Earlier rows have NULL in them, even if the source gave those rows a value, such as a default.",
    "If the source did, let Debezium take an incremental or a new snapshot, or set the values with UPDATE. Then pause the job, run `ALTER ROUTINE LOAD FOR {db}.{name} PROPERTIES ('dismiss' = 'unfilled_columns')` and resume the job.",
    "problems.md#tidegateroutineloadunfilledcolumns")
PROBLEM(routine_load_overdue, WARNING, 0, "TidegateRoutineLoadOverdue",
    "These Routine Loads have not been up to date for two minutes beyond their batch interval, or may have missed deletes, so their tables may be stale.",
    "Look at `SHOW ROUTINE LOAD FOR {db}.{name}`. Do what ReasonOfStateChanged says before you resume a paused job, and correct any error in OtherMsg. If Lag stays high, raise desired_concurrent_number or add participants. If a running job has a Lag of 0, a producer has left a Kafka transaction open. The warning ends after the batch with which the job catches up. Stopping the job ends it too, but leaves the table stale.",
    "runbook.md#a-routine-load-is-overdue")
PROBLEM(export_failing, WARNING, 0, "TidegateExportFailing",
    "An error has paused these exports, their rounds fail and are retried, they have lost files of dropped partitions, or they have lost all their snapshots in the last hour.",
    "`SHOW EXPORT FOR {db}.{name}` has the error. Correct it; if the job is paused: `RESUME EXPORT {db}.{name}`",
    "problems.md#tidegateexportfailing")
PROBLEM(export_lagging, WARNING, 0, "TidegateExportLagging",
    "These exports are over a minute late. Their tables keep all versions since. The export of a database waits for its slowest table.",
    "See `SHOW EXPORT FOR {db}.{name}`. Resume the job if it is paused. If its rounds are slow, raise its interval, or exclude the slow table and export that by itself. Stop a job only if it is not needed, because the versions that it has not exported can then expire.",
    "problems.md#tidegateexportlagging")
PROBLEM(export_rewriting, WARNING, 0, "",
    "Over nine tenths of what these exports write replaces files that had changed rows, at more than 10 GB a day.",
    "If all readers apply position deletes (Databricks does not), run `PAUSE EXPORT {db}.{name}`, `ALTER EXPORT {db}.{name} PROPERTIES ('write_mode' = 'merge-on-read')` and `RESUME EXPORT {db}.{name}`. Otherwise raise the interval, or set 'copy-on-write' in the same way, which ends this report.",
    "problems.md#export_rewriting")
PROBLEM(load_job_failed, WARNING, 0, "TidegateLoadJobFailed",
    "An error cancelled these jobs in the last hour.",
    "`SHOW LOAD FROM {db}`, `SHOW ALL ROUTINE LOAD` or `SHOW ALL EXPORT` has the reason.",
    "problems.md#tidegateloadjobfailed")
PROBLEM(erasure_overdue, WARNING, 0, "TidegateErasureOverdue",
    "These tables or their exports may still store data that was deleted more than erasure_seconds ago.",
    "Remove the cause that is named with each table, unless you need the old data that it keeps. The erasure then continues by itself.",
    "problems.md#tidegateerasureoverdue")
PROBLEM(frequent_elections, WARNING, ALARM_FREQUENT_ELECTIONS, "TidegateFrequentElections",
    "The leader changed more than five times in 15 minutes. Each election delays commits.",
    "Give the coordinators their own disks or more CPU. On a slow network, raise election_timeout_ms.",
    "runbook.md#slow-or-cut-off-coordinator")
PROBLEM(slow_commits, WARNING, ALARM_SLOW_COMMITS, "TidegateSlowRaftCommits",
    "Over 1% of the Raft commits of the last five minutes took more than 500 ms.",
    "Check the coordinators' disks. If the leader's is slow: `tidegate coordinator transfer`",
    "runbook.md#slow-or-cut-off-coordinator")
PROBLEM(event_loop_slow, WARNING, ALARM_SLOW_LOOP, "TidegateEventLoopSlow",
    "The event loops of these nodes have repeatedly been blocked for over 100 ms.",
    "Check for swapping, CPU throttling, and a blocked pipe or disk behind the log output.",
    "runbook.md#blocked-event-loop")
PROBLEM(certificate_expiring, WARNING, ALARM_CERTIFICATE_EXPIRING, "TidegateCertificateExpiring",
    "A certificate of these nodes has expired, or will within 30 days. Nodes and clients then refuse to connect.",
    "Renew it, and send the nodes SIGHUP (`systemctl reload`).",
    "tls.md")
PROBLEM(certificate_reload_failed, WARNING, ALARM_CERTIFICATE_REFUSED, "TidegateCertificateReloadFailed",
    "These nodes could not load their new certificates. They use the old ones, but would not start again.",
    "Their logs say what is wrong. Correct the files, and send the nodes SIGHUP (`systemctl reload`).",
    "problems.md#tidegatecertificatereloadfailed")
PROBLEM(logins_failing, WARNING, ALARM_LOGINS_FAILING, "TidegateLoginsFailing",
    "Logins on these nodes kept failing in the last two minutes.",
    "Their logs name the user and the address. Either a client has an old password, or someone is guessing.",
    "security.md")
