#!/usr/bin/env bash
# build.sh FILE: builds the static binary. VERSION names the release; GOOS and GOARCH select the platform.
set -euo pipefail
cd "$(dirname "$0")/.."

. scripts/goflags.sh
# GOGC only shortens a cold build.
GOGC=400 exec go build -ldflags="-s -w -X github.com/weirhq/weir/internal/base/version.release=${VERSION:-}" -o "$1" ./cmd/weir
