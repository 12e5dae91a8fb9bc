package records

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/service/keyed"
	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/internal/service/kit/transfer"
)

// checkExpect validates --expect.
func (o *produceOptions) checkExpect(cmd *cobra.Command) (err error) {
	if o.conditional = cmd.Flags().Changed("expect"); !o.conditional {
		return nil
	}
	for _, name := range []string{"partition", "delay", "expires"} {
		if cmd.Flags().Changed(name) {
			return fmt.Errorf("use either --expect or --%s", name)
		}
	}
	if o.acks != "all" && o.acks != "-1" || o.codec != "none" {
		return errors.New("--expect needs --acks all and --compress none, which are the defaults")
	}
	if o.expected, err = keyed.ParseVersion(o.expect); err != nil {
		return fmt.Errorf("--expect: %w", err)
	}
	return nil
}

// fitCopy prepares a record that consume has printed for a topic with a key index, where its partition and its condition
// do not hold. JSON without an offset is no copy, so the broker checks it as it is.
func (p *production) fitCopy(source recordSource, r *kgo.Record) {
	if json, is := source.(*jsonSource); !p.rules.Indexed || is && !json.copied {
		return
	}
	if r.Partition = -1; kit.RemoveConditions(r) && !p.removedConditions {
		p.removedConditions = true
		fmt.Fprintln(p.notices, "gregor: leaving out the input's headers expected-offset and append; use --expect for a condition")
	}
}

// minRecordBytes is what a record takes in a batch beside its key, value and headers.
const minRecordBytes = 7

// appendAll writes the whole input as one conditional append.
func (p *production) appendAll(ctx context.Context, source recordSource) error {
	var records []*kgo.Record
	size := 0
	err := p.each(ctx, source, func(r *kgo.Record) error {
		records, size = append(records, r), size+minRecordBytes+len(r.Key)+len(r.Value)
		for _, h := range r.Headers {
			size += len(h.Key) + len(h.Value)
		}
		if !bytes.Equal(r.Key, records[0].Key) {
			return fmt.Errorf("--expect appends to one key, but record %d has the key %.60q instead of %.60q", len(records), r.Key, records[0].Key)
		} else if size > p.rules.MaxBytes {
			return fmt.Errorf("with --expect, all records together must fit in the topic's max.message.bytes, %d", p.rules.MaxBytes)
		}
		return nil
	})
	switch {
	case ctx.Err() != nil:
		return errors.New("interrupted; nothing was written")
	case err != nil:
		return fmt.Errorf("%w; nothing was written", err)
	case len(records) == 0:
		return errors.New("--expect needs at least one record")
	}
	ctx, cancel := transfer.WithTimeout(ctx, p.client, p.o.Timeout)
	defer cancel()
	version, err := keyed.New(p.client).Append(ctx, p.topic, records[0].Key, p.o.expected, records...)
	if errors.Is(err, keyed.ErrUnknownOutcome) {
		return fmt.Errorf(`%w; find out with "gregor consume --key"`, err)
	} else if err != nil {
		return fmt.Errorf("%w; nothing was written", err)
	}
	if command.IsTerminal(p.notices) {
		fmt.Fprintf(p.notices, "appended %s; the key is at version %d\n", command.Plural(len(records), "record"), version)
	}
	return nil
}
