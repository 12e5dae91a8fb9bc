package main

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/examples/internal/demo"
	"github.com/gregorhq/gregor/gregortest"
)

func TestEachEmailIsSentOrBecomesDeadLetter(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	s, err := demo.New(ctx, []string{gregortest.Start(t).Addr()}, 1, topics)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	var out strings.Builder
	s.Out = &out
	const emails = 210
	q := &queue{Demo: s}
	err = q.run(ctx, func(ctx context.Context, client *kgo.Client) error {
		defer cancel()
		for n := range emails {
			client.Produce(ctx, &kgo.Record{Topic: jobs, Value: []byte(address(n))}, nil)
		}
		for q.sent.Load()+q.dead.Load() < emails && ctx.Err() == nil {
			time.Sleep(10 * time.Millisecond)
		}
		return nil
	})
	// The 21 emails to the busy server need one retry each, and the email to the server that is down gets two.
	if err != nil || q.sent.Load() != emails-2 || q.retries.Load() != 23 {
		t.Errorf("%d emails were sent, with %d retries: %v", q.sent.Load(), q.retries.Load(), err)
	}
	for _, want := range []string{"user100, delivery 1: Offset rejected",
		"user200@down.example, delivery 3: Offset delivery count"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%q is missing from:\n%s", want, out.String())
		}
	}
}
