package console

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/redrive"
)

// replaying is a request that counts a replay, or runs one step of it, or all of it. Package redrive explains the steps.
type replaying struct {
	stream
	*selection
	request  Replay
	replay   redrive.Replay
	cursor   *redrive.Cursor
	reported time.Time
	isOver   bool // the request has succeeded
}

func (c *call) replay() error {
	r := &replaying{stream: stream{call: c, mediaType: ndjson}}
	err := c.decode(&r.request)
	if c.finish(); err != nil { // releases the body, because a replay can take hours
		return err
	}
	if err := r.prepare(); err != nil {
		return err
	}
	err = r.run()
	r.isOver = err == nil
	line := r.line()
	if err == nil {
		if line.Done = true; !r.cursor.IsFinished() {
			line.Cursor = r.cursor.String()
		}
		err = r.send(line)
	} else if line.Sent > 0 { // start the stream, so that the user learns how far the replay got
		_, _ = r.Write(nil)
	}
	if limit, is := errors.AsType[redrive.LimitError](err); is {
		err = conflict("too_large", "narrow the search", "%v", limit)
	}
	if gap, is := errors.AsType[follow.Event](err); is && r.request.Cursor != "" && !gap.EndsTopic() {
		err = &Error{Status: http.StatusGone, Code: "gap", Message: gap.Error(), Hint: "you can continue without these records"}
	}
	return r.end(err, func(e *Error) any { line.Error = e; return line })
}

// prepare checks the request, and opens its selection.
func (r *replaying) prepare() (err error) {
	c, asked := r.call, r.request
	switch {
	case asked.Rate != 0 && asked.Rate < 0.01:
		return invalid("rate", "the rate must be at least 0.01 (got %v)", asked.Rate)
	case asked.Cursor != "" && c.dryRun:
		return invalid("cursor", "a dry run takes no cursor")
	}
	var accepted []redrive.Risk
	for _, risk := range asked.Accept {
		if accepted = append(accepted, redrive.Risk(risk)); !slices.Contains(redrive.Risks, redrive.Risk(risk)) {
			return invalid("accept", "unknown risk %.40q: use some of %v", risk, redrive.Risks)
		}
	}
	if r.selection, err = c.selectRecords(asked.Q, asked.From, asked.Until, asked.Partitions); err != nil {
		return err
	}
	r.key, r.keyOf = asked.Key, asked.KeyOf
	if err := c.refuseMasked(r.name, unmaskHint); err != nil {
		return err
	}
	if err := c.enter(c.searches, nil); err != nil {
		return err
	}
	if err := c.open(r.selection); err != nil {
		return err
	}
	r.source.Mask.RefusesLetters = true
	observer, err := c.Monitor.Client()
	if err != nil {
		return err
	}
	r.replay = redrive.Replay{Client: c.kafka, Observer: observer, Timeout: timeout, Topic: r.topic, Source: r.source,
		Request: asked.confirmed(), To: asked.Topic, Accept: accepted, Rate: asked.Rate, Permit: r.permit,
		Select: func(one admin.Range, visit func(*browse.Record) error) error {
			return c.scanMatches(r.selection, one, visit)
		}}
	if asked.Cursor == "" {
		r.cursor = r.replay.NewCursor(time.Now())
	} else if r.cursor, err = r.replay.ParseCursor(asked.Cursor); err != nil {
		return invalid("cursor", "%v", err)
	}
	if r.cursor.Sent > 0 { // what a step finds deleted is in the middle of the replay
		r.onGap = cmp.Or(r.onGap, follow.Stop)
	}
	r.filter.StopClock(r.cursor.Counted)
	r.source.Period, r.source.Fetched, r.reported = r.cursor.Period, r.report, time.Now()
	return nil
}

const unmaskHint = "ask an administrator for the role unmasked"

// confirmed describes what decides about the records of a replay, and where they go.
func (r Replay) confirmed() string {
	key := "none"
	if r.Key != nil {
		key = "=" + *r.Key
	}
	return fmt.Sprintf("%q %v %q", []string{r.Q, r.From, r.Until, key, r.KeyOf, r.Topic}, r.Partitions, r.Accept)
}

func (r *replaying) run() error {
	if r.request.Cursor != "" {
		return r.replay.Step(r.ctx, r.cursor)
	}
	if err := r.replay.Count(r.ctx, r.cursor, r.ranges); err != nil {
		return err
	}
	if err := r.filter.Refusal(); err != nil || r.dryRun {
		return err
	}
	if err := r.replay.Send(r.ctx, r.cursor); err != nil {
		return err
	}
	for _, one := range r.replay.LeftOut { // this client has confirmed no count, so it expects all matches to be sent
		if one.IsKept {
			return conflict("left_out", "a dry run lists the reasons, and the risks that you can accept",
				"the record %d/%d was not sent: %s", one.First.Partition, one.First.Offset, one.Why)
		}
	}
	return nil
}

// permit returns an error unless the user may copy records from one topic to another.
func (r *replaying) permit(from, to string) error {
	if strings.HasPrefix(to, "_") && r.request.Topic == "" { // the topic may come from a record's header
		return invalid("topic", "the topic %s looks like an internal one: name it as the destination if you mean it", to)
	}
	if err := r.refuseMasked(from, unmaskHint); err != nil {
		return err
	}
	return r.need(auth.Write, auth.Topic, to)
}

func (r *replaying) line() ReplayLine {
	c, of := r.cursor, browse.Length(r.ranges)
	line := ReplayLine{Read: min(r.source.Read, of), Of: of, Matches: c.Matches, Planned: c.Planned, Sent: c.Sent,
		Topics: append([]string{}, c.Topics...), Copies: r.replay.Copies, DeadLetters: r.replay.Letters}
	if r.request.Cursor == "" { // a step sees too few records to judge the filter
		line.Warnings = slices.Concat(r.filter.Warnings(), r.replay.Notices)
	}
	for _, one := range r.replay.LeftOut {
		first := fmt.Sprintf("%d/%d", one.First.Partition, one.First.Offset)
		line.LeftOut = append(line.LeftOut, LeftOut{Reason: one.Why, Records: one.Records, First: first, Accept: string(one.Risk)})
	}
	if deleted := c.Deleted(); deleted > 0 && r.isOver {
		line.LeftOut = append(line.LeftOut, LeftOut{Reason: "it was deleted after the count", Records: deleted})
	}
	return line
}

func (r *replaying) report() error {
	if time.Since(r.reported) < progressInterval {
		return nil
	}
	r.reported = time.Now()
	return r.send(r.line())
}
