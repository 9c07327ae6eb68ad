# The server as a container image. See docs/server/containers.md.
ARG BASE=debian:12-slim

FROM ${BASE} AS build
WORKDIR /src
# The dependencies come first, so that a change of the sources reuses their layer.
COPY --from=mambaorg/micromamba:2 /bin/micromamba /usr/local/bin/
COPY scripts/setup scripts/
ENV PATH=/src/.cache/toolchain/path:$PATH
RUN scripts/setup --server \
 && scripts/setup --toolchain \
 && DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends dpkg-dev file
COPY . .
ARG CMAKE_OPTIONS=""
ARG JOBS=""
RUN cmake --preset package ${CMAKE_OPTIONS}
RUN jobs=$(scripts/jobs) && cmake --build --preset package --target package -j "$jobs"

FROM ${BASE}
# The user's id is fixed, so that a volume outlives the image. Installing the package generates a token, which must
# be gone before this layer ends.
RUN --mount=type=bind,from=build,source=/src/build/package,target=/package \
    groupadd --gid 847 repotxn \
 && useradd --system --uid 847 --gid 847 --home-dir /var/lib/repotxn --shell /usr/sbin/nologin repotxn \
 && apt-get update -q \
 && DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends \
      /package/repotxn_*.deb ca-certificates curl \
 && rm /etc/repotxn/tokens \
 && chmod 770 /var/lib/repotxn \
 && mkdir /etc/repotxn/secrets \
 && apt-get clean \
 && rm -rf /var/lib/apt/lists/*
COPY --chmod=644 packaging/container.conf /etc/repotxn/repotxnd.conf

# Kubernetes can verify runAsNonRoot only for a number.
USER 847:847
VOLUME /var/lib/repotxn
EXPOSE 8470
# Not /readyz: a server with a full disk still serves clones, and a restart would not help it.
HEALTHCHECK --start-period=5m --timeout=10s \
  CMD ["curl", "--fail", "--silent", "--show-error", "--noproxy", "*", "http://127.0.0.1:8470/healthz"]
ENTRYPOINT ["repotxnd", "serve", "--config", "/etc/repotxn/repotxnd.conf"]
