// Command sarama is the driver for old versions of sarama. ../cases.sh describes its commands.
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

	"github.com/Shopify/sarama"
)

var brokers = []string{os.Getenv("BOOTSTRAP")}

var codecs = map[string]sarama.CompressionCodec{
	"gzip": sarama.CompressionGZIP, "snappy": sarama.CompressionSnappy, "lz4": sarama.CompressionLZ4, "zstd": sarama.CompressionZSTD,
}

func main() {
	config := sarama.NewConfig()
	version := flag.String("version", config.Version.String(), "the Kafka version that sarama assumes")
	flag.Parse()
	config.Version = must(sarama.ParseKafkaVersion(*version))
	topic := flag.Arg(1)
	switch flag.Arg(0) {
	case "produce":
		config.Producer.Compression = codecs[flag.Arg(2)]
		produce(config, topic, flag.Args()[3:])
	case "consume":
		consume(config, topic, must(strconv.Atoi(flag.Arg(2))))
	case "describe":
		describe(config, topic)
	}
}

func produce(config *sarama.Config, topic string, times []string) {
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Return.Successes = true
	config.Producer.Flush.Messages = len(times)
	config.Producer.Flush.Frequency = time.Minute
	var messages []*sarama.ProducerMessage
	for _, text := range times {
		at := time.UnixMilli(must(strconv.ParseInt(text, 10, 64)))
		value := sarama.StringEncoder(strings.Repeat(text, 20))
		messages = append(messages, &sarama.ProducerMessage{Topic: topic, Timestamp: at, Value: value})
	}
	producer := must(sarama.NewSyncProducer(brokers, config))
	check(producer.SendMessages(messages))
	check(producer.Close())
}

func consume(config *sarama.Config, topic string, count int) {
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	group := must(sarama.NewConsumerGroup(brokers, topic, config))
	check(group.Consume(context.Background(), []string{topic}, printer{count}))
	check(group.Close())
}

// printer prints a number of records, and then ends the session, which commits.
type printer struct{ count int }

func (printer) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (printer) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (p printer) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for range p.count {
		m := <-claim.Messages()
		fmt.Println(m.Offset, m.Timestamp.UnixMilli(), string(m.Value))
		session.MarkMessage(m, "")
	}
	return nil
}

// describe creates a topic, and prints what DescribeConfigs and DescribeLogDirs say about it.
func describe(config *sarama.Config, topic string) {
	admin := must(sarama.NewClusterAdmin(brokers, config))
	configs := map[string]*string{"retention.ms": new("60000")}
	check(admin.CreateTopic(topic, &sarama.TopicDetail{NumPartitions: 2, ReplicationFactor: 1, ConfigEntries: configs}, false))
	retention := must(admin.ListTopics())[topic].ConfigEntries["retention.ms"]
	for _, t := range must(admin.DescribeLogDirs([]int32{0}))[0][0].Topics {
		if t.Topic == topic {
			fmt.Printf("retention.ms=%s partitions=%d\n", *retention, len(t.Partitions))
		}
	}
	check(admin.Close())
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
