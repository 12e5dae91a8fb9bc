package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	largeMessageBytes = 50_000_000
	largeBatchLimit   = 60_000_000
)

// largeMessages returns checks that the limits on memory leave room for a large message, with and without TLS.
func largeMessages() []attack {
	plain := attack{name: "large-messages", clients: passLargeMessages, limitMB: burstMemoryMB, completes: true,
		about: "messages of 50 MB that are produced and consumed, also in topics that recompress them"}
	secure := plain
	secure.name += "-tls"
	secure.about += ", with TLS"
	secure.secure = true
	return []attack{plain, secure}
}

func passLargeMessages(ctx context.Context, t *target) error {
	noise := make([]byte, largeMessageBytes/2)
	rand.Read(noise)
	value := hex.AppendEncode(nil, noise) // compresses to a half
	for _, stored := range []string{"producer", "gzip", "zstd"} {
		if err := passLargeMessage(ctx, t, stored, value); err != nil {
			return fmt.Errorf("a message of 50 MB in a topic with compression.type=%s: %w", stored, err)
		}
	}
	return nil
}

// passLargeMessage produces a value without compression to a new topic, and consumes it.
func passLargeMessage(ctx context.Context, t *target, stored string, value []byte) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	name := "large-" + stored
	c, err := connectWithTopic(ctx, t, newTopic(name, 1, "compression.type", stored, "max.message.bytes", fmt.Sprint(largeBatchLimit)))
	if err != nil {
		return err
	}
	defer c.Close()
	if err := writeOf(name, 0, value).send(c); err != nil {
		return err
	}

	consumer, err := kgo.NewClient(kgo.SeedBrokers(t.address), kgo.Dialer(t.connectTo), kgo.ConsumeTopics(name))
	if err != nil {
		return err
	}
	defer consumer.Close()
	fetches := consumer.PollFetches(ctx)
	if err := fetches.Err(); err != nil {
		return fmt.Errorf("consume it: %w", err)
	}
	records := fetches.Records()
	isIntact := len(records) == 1 && bytes.Equal(records[0].Value, value)
	if !isIntact {
		return errors.New("the consumer got other data than the producer sent")
	}
	return nil
}
