# docker build -t gregor . && docker run -p 127.0.0.1:9092:9092 -e GREGOR_ADVERTISE=localhost:9092 -v gregor:/data gregor
FROM golang:1.26 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
RUN CGO_ENABLED=0 go build -trimpath -ldflags "-s -w" -o /gregor ./cmd/gregor && mkdir /data

FROM scratch
COPY --from=build /gregor /gregor
COPY --from=build --chmod=0700 /data /data
VOLUME /data
EXPOSE 9092 9464
HEALTHCHECK --interval=10s --timeout=5s CMD ["/gregor", "health"]
ENTRYPOINT ["/gregor"]
# By default, clients do not have to log in, so publish the ports only on networks you trust. For a cluster with TLS and
# authentication, run "start --secure". GREGOR_ADVERTISE is the address that clients connect to, such as localhost:9092.
ENV GREGOR_DATA_DIR=/data GREGOR_LISTEN=0.0.0.0:9092 GREGOR_HTTP=0.0.0.0:9464
CMD ["start", "--insecure"]
