# shellcheck shell=bash
# Starts servers on the samples and describes what they hold. Needs BIN, and REPOTXN_CURRENT_GIT (2.45 or later).
set -euo pipefail
CURRENT_GIT=${REPOTXN_CURRENT_GIT:-}
[ -n "$CURRENT_GIT" ] || { echo "skipped: the samples have reftables, and REPOTXN_CURRENT_GIT is not set"; exit 77; }
BIN=$(realpath "$BIN") work=$(mktemp -d) pids=()
trap '[ ${#pids[@]} -eq 0 ] || { kill -9 "${pids[@]}"; wait; } 2>/dev/null; cd /; rm -rf "$work"' EXIT
cd "$work"
export GIT_CONFIG_GLOBAL=/dev/null GIT_AUTHOR_NAME=a GIT_AUTHOR_EMAIL=a@example.org GIT_COMMITTER_NAME=a GIT_COMMITTER_EMAIL=a@example.org
die() { echo "$*"; exit 1; }
admin() { "$BIN/repotxn" --server "$url" "$@"; }
offline() { "$BIN/repotxn" --git-program "$CURRENT_GIT" "$@"; }
stop() { kill "${pids[@]}"; wait "${pids[@]}" 2>/dev/null || true; pids=(); }

# launch STORE ADDRESS [OPTION...]. Nothing in the samples may expire, however old they are.
launch() {
  "$BIN/repotxnd" serve --store "$1" --listen "$2" --git-program "$CURRENT_GIT" --ref-history-retention 50y \
    --undelete-retention 50y --unreachable-grace 50y --outcome-retention 50y "${@:3}" >"$1.log" 2>&1 &
  pids+=($!)
}
await() {
  for _ in $(seq 600); do
    url=$(grep -om1 'http://127[0-9.:]*' "$1.log") && curl -sf -o /dev/null "$url/readyz" && return
    sleep 0.1
  done
  die "$1 is not ready: $(tail -n 1 "$1.log")"
}
serve() { launch "$1" 127.0.0.1:0 "${@:2}"; await "$1"; }

# serve_cluster [OPTION...]: etcd and three nodes in cluster/. The ports are fixed, because etcd's data holds them.
serve_cluster() {
  local node nodes='' n=0
  mkdir -p cluster
  etcd --data-dir cluster/etcd --pre-vote --listen-client-urls http://127.0.0.1:11379 --advertise-client-urls http://127.0.0.1:11379 \
    --listen-peer-urls http://127.0.0.1:11380 --initial-advertise-peer-urls http://127.0.0.1:11380 \
    --initial-cluster default=http://127.0.0.1:11380 >etcd.log 2>&1 &
  pids+=($!)
  for node in a b c; do
    nodes+="${nodes:+,} \"$node\": {\"peer\": \"127.0.0.1:1140$n\", \"url\": \"http://127.0.0.1:1147$n\"}"; n=$((n + 1))
  done
  n=0
  for node in a b c; do
    echo "{\"store\": \"0f5c2a9e7b1d4c6380a1e5f7d9b3c246\", \"node\": \"$node\", \"nodes\": {$nodes}," \
      '"etcd": {"endpoints": ["127.0.0.1:11379"]}, "lease": "6s"}' >"$node.json"
    launch "cluster/$node" "127.0.0.1:1147$n" --cluster "$node.json" "$@"; n=$((n + 1))
  done
  for node in a b c; do await "cluster/$node"; done
}

describe_repository() {
  git ls-remote --symref "$url/$1.git"
  rm -rf copy && git clone -q --mirror "$url/$1.git" copy
  git -C copy rev-list --all --objects | sort | sha256sum
}
describe() {
  for path in team/app team/fork team/tables team/wide team/.github; do describe_repository $path; done
  admin file get team/app hooks/pre-receive
  admin key get colour
  admin refs log team/app refs/heads/topic 2>/dev/null | grep -oE '[0-9a-f]{40}'
  curl -sf "$url/api/repositories/team/.github/-/read-only" | grep -o '"read_only":[a-z]*'
  curl -sf "$url/api/deleted" | grep -o '"path":"[^"]*"'
}
