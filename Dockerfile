# docker build -t gregor . && docker run -p 127.0.0.1:9092:9092 -e GREGOR_ADVERTISE=localhost:9092 -v gregor:/data gregor
#
# "make packages" builds an image with the same settings without Docker: see packaging/release/image.go.
FROM golang:1.27 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
RUN CGO_ENABLED=0 go build -trimpath -ldflags "-s -w" -o /image/usr/bin/gregor ./cmd/gregor
RUN cd /image && mkdir -p etc/ssl/certs && cp /etc/ssl/certs/ca-certificates.crt etc/ssl/certs && \
    echo gregor:x:65532:65532::/data:/sbin/nologin > etc/passwd && echo gregor:x:65532: > etc/group && \
    install -d -m 1777 tmp && install -d -m 0700 -o 65532 -g 65532 data && \
    install -d -o 65532 -g 65532 bitnami bitnami/kafka bitnami/kafka/data kafka \
        tmp/kafka-logs tmp/kraft-combined-logs var/lib/kafka var/lib/kafka/data

FROM scratch
COPY --from=build /image /
USER 65532:65532
WORKDIR /tmp
VOLUME /data
EXPOSE 9092 9464
HEALTHCHECK --interval=10s --timeout=5s CMD ["/usr/bin/gregor", "health"]
ENTRYPOINT ["/usr/bin/gregor"]
# By default, clients do not have to log in, so publish the ports only on networks you trust. For a cluster with TLS and
# authentication, run "start --secure". GREGOR_ADVERTISE is the address that clients connect to, such as localhost:9092.
ENV PATH=/usr/bin GREGOR_DATA_DIR=/data GREGOR_LISTENERS=0.0.0.0:9092 GREGOR_HTTP=0.0.0.0:9464 GREGOR_KAFKA_ENV=true
CMD ["start", "--insecure"]
