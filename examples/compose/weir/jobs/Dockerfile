# Weir's CLI with a shell, curl, jq and flock, which Weir's own image lacks.
FROM debian:bookworm-slim
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates curl jq && rm -rf /var/lib/apt/lists/*
# A new volume takes its owner from this folder.
RUN install -d -o 65532 -g 65532 /var/lib/invoices
COPY --from=weir /weir /usr/local/bin/
USER 65532:65532
