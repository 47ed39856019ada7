#!/usr/bin/env bash
# cost.sh [OPTIONS] WITH WITHOUT - measures what metrics cost the clients. CI does not run it.
# WITH and WITHOUT are two builds of the server. Each holds 10,000 sessions and 100,000 watches, and WITH is scraped
# each second. The output has medians of WITH ÷ WITHOUT. Give one build twice to see the noise and the scrapes alone.
#   --rounds N    rounds of each row (5)         --seconds S   length of one run (1); these two take 3 minutes
#   --modes LIST  of together,alternating,flood  --rows LIST   such as "get 100 10,set 100 10"
#   --line LINE   a further line of zoo.cfg
# It needs two idle cores: the servers get the first one, and everything else the second. Data goes to $TMPDIR.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
make -s -C "$here/../load"
RAWLOAD=$here/../../../target/bench/bin/rawload
ulimit -n "$(ulimit -H -n)"
RAWLOAD=$(realpath "$RAWLOAD") exec python3 -B "$here/cost.py" "$@"
