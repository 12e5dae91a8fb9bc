package main

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/record"
)

// The attacks in this file target a topic with schema validation, which turns invalid records into dead letters. A null
// value is always valid, and the value "x" never is.

const validatedTopic = "validated"

// attackLetters builds one compressed batch with each fill function, and produces these batches repeatedly.
func attackLetters(ctx context.Context, t *target, connections int, fill ...func(add addRecord)) error {
	err := t.createTopic(ctx, validatedTopic+".dlq", 1, "errors.deadletterqueue.group.enable", "true")
	if err == nil {
		err = t.createTopic(ctx, validatedTopic, 1, "confluent.value.schema.validation", "true",
			"schema.validation.on.error", "dead-letter")
	}
	if err != nil {
		return err
	}
	var requests []kmsg.Request
	options, now := record.DefaultBatchOptions(), time.Now().UnixMilli()
	options.Codec = record.Zstd
	for _, f := range fill {
		b := record.NewBuilder(options)
		f(func(key, value []byte, headers ...record.Header) { b.Add(now, key, value, headers...) })
		requests = append(requests, produce(validatedTopic, b.Build()))
	}
	if err := cycle(ctx, t, connections, requests...); err != nil {
		return err
	}
	return checkLetters(context.WithoutCancel(ctx), t)
}

// checkLetters returns an error if the node has written no dead letter, because the attack then missed its target.
func checkLetters(ctx context.Context, t *target) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	c, err := t.dial(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	const latest = -1
	response, err := call(c, &kmsg.ListOffsetsRequest{Version: 1, ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{{
		Topic: validatedTopic + ".dlq", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: latest}}}}})
	if err == nil && response.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].Offset <= 0 {
		return fmt.Errorf("%w: the node has written no dead letter", errNoEffect)
	}
	return err
}

type addRecord = func(key, value []byte, headers ...record.Header)

// manyLetters sends tiny invalid records. The smaller of its two batches stays just below the limit on how many dead
// letters one request may create.
func manyLetters(ctx context.Context, t *target) error {
	tiny := func(n int) func(addRecord) {
		return func(add addRecord) {
			for range n {
				add(nil, []byte("x"))
			}
		}
	}
	return attackLetters(ctx, t, 100, tiny(30_000), tiny(300_000))
}

// letterBombs sends batches that contain one invalid record and a huge valid record. After the node has removed the
// invalid record, it has to compress the valid one again. The attack uses only a few connections. With more, the
// requests would spend the whole attack waiting for their initial decompression, and would never reach that step.
func letterBombs(ctx context.Context, t *target) error {
	return attackLetters(ctx, t, 6, func(add addRecord) {
		add(nil, []byte("x"))
		add(make([]byte, 28<<20), nil)
	}, func(add addRecord) {
		add(nil, []byte("x"))
		add(nil, nil, make([]record.Header, 10_000_000)...)
	}, func(add addRecord) {
		add(make([]byte, 7<<20), []byte("x"))
	})
}
