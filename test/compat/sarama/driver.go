package main

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/IBM/sarama"
)

// driver carries out the commands of test/e2e/operations/drivers_test.go.
type driver struct {
	producer  sarama.SyncProducer
	consumers map[[3]string]sarama.PartitionConsumer
}

func drive() {
	d := driver{consumers: map[[3]string]sarama.PartitionConsumer{}}
	for in := bufio.NewScanner(os.Stdin); in.Scan(); {
		answer, err := []string{"ok"}, error(nil)
		switch words := strings.Fields(in.Text()); words[0] {
		case "producer":
			err = d.open(words[1])
		case "begin":
			err = d.producer.BeginTxn()
		case "commit":
			err = d.producer.CommitTxn()
		case "abort":
			err = d.producer.AbortTxn()
		case "append":
			answer = d.append(words[1], words[2], words[3], words[4:])
		case "read":
			answer = d.read(words[1], words[2], words[3], number(words[4]))
		default:
			panic(words[0])
		}
		if err != nil {
			answer = []string{fmt.Sprintf("failed %q", err)}
		}
		fmt.Println(strings.Join(answer, "\t"))
	}
}

func number(text string) int {
	n, err := strconv.Atoi(text)
	must(err)
	return n
}

func (d *driver) open(kind string) (err error) {
	if d.producer != nil {
		must(d.producer.Close())
	}
	c := sarama.NewConfig()
	c.Producer.Idempotent, c.Producer.RequiredAcks, c.Net.MaxOpenRequests = true, sarama.WaitForAll, 1
	c.Producer.Return.Successes, c.Producer.Flush.Frequency = true, 2*time.Millisecond
	if kind != "default" {
		c.Producer.Partitioner = sarama.NewMurmur2Partitioner
	}
	if kind == "transactional" {
		c.Producer.Transaction.ID = "sarama"
	}
	d.producer, err = sarama.NewSyncProducer(bootstrap, c)
	return err
}

func (d *driver) append(topic, key, expected string, values []string) (results []string) {
	headers := []sarama.RecordHeader{{Key: []byte("expected-offset"), Value: []byte(expected)}}
	if len(values) > 1 {
		headers = append(headers, sarama.RecordHeader{Key: []byte("append"), Value: fmt.Appendf(nil, "%s:%d", values[0], len(values))})
	}
	var messages []*sarama.ProducerMessage
	for i, value := range values {
		messages = append(messages, &sarama.ProducerMessage{Topic: topic, Key: sarama.StringEncoder(key), Value: sarama.StringEncoder(value), Headers: headers, Metadata: i})
	}
	var failures sarama.ProducerErrors
	if err := d.producer.SendMessages(messages); !errors.As(err, &failures) {
		must(err)
	}
	for _, m := range messages {
		results = append(results, fmt.Sprint("ok ", m.Offset))
	}
	for _, f := range failures {
		outcome := "failed"
		if errors.Is(f.Err, sarama.ErrInvalidRecord) {
			outcome = "refused"
		}
		results[f.Msg.Metadata.(int)] = fmt.Sprintf("%s %q", outcome, f.Err)
	}
	return results
}

func (d *driver) read(topic, partition, isolation string, count int) (records []string) {
	name := [3]string{topic, partition, isolation}
	if d.consumers[name] == nil {
		c := sarama.NewConfig()
		if isolation == "read_committed" {
			c.Consumer.IsolationLevel = sarama.ReadCommitted
		}
		consumer, err := sarama.NewConsumer(bootstrap, c)
		must(err)
		d.consumers[name], err = consumer.ConsumePartition(topic, int32(number(partition)), 0)
		must(err)
	}
	for range count {
		m := <-d.consumers[name].Messages()
		text := fmt.Sprintf("%d %d %s %s", m.Offset, m.Timestamp.UnixMilli(), m.Key, m.Value)
		for _, h := range m.Headers {
			text += fmt.Sprintf(" %s=%s", h.Key, h.Value)
		}
		records = append(records, text)
	}
	return records
}
