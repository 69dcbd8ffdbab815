#!/usr/bin/env bash
# Writes release archives, the client packages and their checksums to dist/. VERSION defaults to `git describe`.
set -euo pipefail
cd "$(dirname "$0")/.."
VERSION=${VERSION:-$(git describe --tags --always --dirty)}
export VERSION
if ! [[ $VERSION =~ ^[A-Za-z0-9._+-]+$ ]]; then
	echo "dist: VERSION may contain only letters, digits and ._+-, as in v1.2.3" >&2
	exit 2
fi

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
rm -rf dist
mkdir dist
for platform in {linux,darwin}_{amd64,arm64}; do
	name=weir_${VERSION}_$platform
	echo "dist: building $name" >&2
	GOOS=${platform%_*} GOARCH=${platform#*_} scripts/build.sh "$tmp/$name/weir"
	cp LICENSE README.md CHANGELOG.md "$tmp/$name"
	mkdir -p "$tmp/$name/deploy"
	cp -R deploy/systemd deploy/gateways "$tmp/$name/deploy"
	tar -C "$tmp" --owner=0 --group=0 -czf "dist/$name.tar.gz" "$name"
done
scripts/clients.sh dist
cd dist
shasum -a 256 -- *.tar.gz *.whl *.tgz | tee SHA256SUMS
