// Command kafka-go is the driver for kafka-go 0.3 and 0.4. ../cases.sh describes its commands.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/segmentio/kafka-go"
	"github.com/segmentio/kafka-go/gzip"
	"github.com/segmentio/kafka-go/lz4"
	"github.com/segmentio/kafka-go/snappy"
	"github.com/segmentio/kafka-go/zstd"
)

var (
	broker  = os.Getenv("BOOTSTRAP")
	useConn = flag.Bool("conn", false, "produce with Conn instead of Writer")
)

var codecs = map[string]kafka.CompressionCodec{
	"gzip": gzip.NewCompressionCodec(), "snappy": snappy.NewCompressionCodec(),
	"lz4": lz4.NewCompressionCodec(), "zstd": zstd.NewCompressionCodec(),
}

func main() {
	flag.Parse()
	ctx, topic := context.Background(), flag.Arg(1)
	switch flag.Arg(0) {
	case "produce":
		produce(ctx, topic, codecs[flag.Arg(2)], flag.Args()[3:])
	case "consume":
		consume(ctx, topic, must(strconv.Atoi(flag.Arg(2))))
	case "create":
		check(dial().CreateTopics(kafka.TopicConfig{Topic: topic, NumPartitions: 1, ReplicationFactor: 1}))
	case "delete":
		check(dial().DeleteTopics(topic))
	}
}

func dial() *kafka.Conn { return must(kafka.Dial("tcp", broker)) }

func produce(ctx context.Context, topic string, codec kafka.CompressionCodec, times []string) {
	var messages []kafka.Message
	for _, text := range times {
		at := time.UnixMilli(must(strconv.ParseInt(text, 10, 64)))
		messages = append(messages, kafka.Message{Time: at, Value: []byte(strings.Repeat(text, 20))})
	}
	if *useConn {
		conn := must(kafka.DialLeader(ctx, "tcp", broker, topic, 0))
		must(conn.WriteCompressedMessages(codec, messages...))
		check(conn.Close())
		return
	}
	writer := kafka.NewWriter(kafka.WriterConfig{Brokers: []string{broker}, Topic: topic, CompressionCodec: codec,
		RequiredAcks: -1, BatchSize: len(messages), BatchTimeout: time.Minute})
	check(writer.WriteMessages(ctx, messages...))
	check(writer.Close())
}

func consume(ctx context.Context, topic string, count int) {
	reader := kafka.NewReader(kafka.ReaderConfig{Brokers: []string{broker}, Topic: topic, GroupID: topic,
		MinBytes: 1, MaxBytes: 1 << 20, MaxWait: 500 * time.Millisecond})
	for range count {
		m := must(reader.ReadMessage(ctx)) // commits
		fmt.Println(m.Offset, m.Time.UnixMilli(), string(m.Value))
	}
	check(reader.Close())
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
