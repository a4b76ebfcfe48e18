#!/usr/bin/env bash
# What people type. Prints every answer; ids, terms and sizes are left out by the choice of what is printed.
export ETCDCTL_API=3 ETCDCTL_ENDPOINTS=${1#http://}
run() { echo "\$ etcdctl $*"; etcdctl "$@" 2>&1 | sed -E 's/"ts":"[^"]*",|client-[0-9a-f-]+|"(cluster_id|member_id|raft_term)":[0-9]+,?|127\.0\.0\.1:[0-9]+|^\{"level".*$//g'; echo "exit code ${PIPESTATUS[0]}"; }

run put greeting hello
run get greeting
run get greeting --write-out=json
run get absent
for i in 1 2 3 4 5; do run put "app/$i" "value $i"; done
run put app/3 again --prev-kv
run get --prefix app/
run get --prefix app/ --limit=2 --order=DESCEND --sort-by=MODIFY
run get --prefix app/ --keys-only
run get app/2 app/4
run get --from-key app/4
run get app/3 --rev=6
run get app/3 --print-value-only
run put app/3 --ignore-value
run put absent --ignore-value
printf 'mod("greeting") > "1"\nvalue("app/1") = "value 1"\n\nput greeting changed\nget greeting\ndel app/1\n\nget greeting\n\n' | run txn --interactive
printf 'version("greeting") = "0"\n\nput greeting never\n\nget greeting\n\n' | run txn --interactive
run del app/2 app/4 --prev-kv
run del --prefix app/
run del absent
run compaction 9
run get greeting --rev=3
run get greeting --rev=99
run compaction 3
run lease grant x
run user list
run role list
run alarm list
run endpoint health --write-out=simple | sed -E 's/took = .*//'

# Commands that stay. `begin` leaves the descriptor of their output in $out, and their process in $pid.
begin() { echo "\$ etcdctl $* &"; exec {out}< <(exec etcdctl "$@" 2>&1); pid=$!; }
lines() { for _ in $(seq "$2"); do read -r -u "$1" line && echo "$line" || exit 1; done; }
end() { kill "$1"; wait "$1"; }

coordinate() {
    trap 'kill $watch $first $pid 2>/dev/null' EXIT
    run watch greeting --rev=3
    begin watch --prefix co/ --prev-kv --rev=10
    watch=$pid events=$out

    lease=$(etcdctl lease grant 3600 | cut -d' ' -f2)
    run put co/session 1 --lease="$lease"
    run put co/session 2 --ignore-lease
    run lease timetolive --keys "$lease"
    run lease keep-alive --once "$lease"
    run lease list
    run lease revoke "$lease"
    run lease timetolive "$lease"
    run put co/session 3 --lease="$lease"
    lines $events 13

    run lock co/jobs printenv ETCD_LOCK_KEY ETCD_LOCK_REV
    lines $events 8

    begin elect co/leader first
    first=$pid
    lines $out 2
    begin elect co/leader second
    lines $events 6 # Both are in the queue.
    end $first
    lines $out 2
    end $pid
    lines $events 10
    end $watch
    trap - EXIT
}

set -o pipefail
coordinate | sed -E 's/[0-9a-f]{10,16}/LEASE/g; s/remaining\([0-9]+s\)/remaining/'
