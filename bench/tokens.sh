#!/usr/bin/env bash
# The CPU and latency of weir proxy --meter-tokens, beside those of LiteLLM's proxy and of weir proxy without that flag.
# Prints a table of docs/benchmarks.md; takes four minutes, after it has installed LiteLLM from PyPI. Linux only.
#
#	FOR=10s   the duration of each turn
#	RUNS=5    how often each set-up is measured
cd "$(dirname "$0")/.."
export DEADLINE=${DEADLINE:-250ms}
. chaos/processes.sh
. scripts/interop/programs.sh
need_postgres
use litellm

machine
experiment tokens "$@"
