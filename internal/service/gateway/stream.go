package gateway

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/coder/websocket"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/httpapi"
	"github.com/gregorhq/gregor/internal/service/schema"
)

const (
	// stallTimeout is how long a client may go without reading while records are waiting for it.
	stallTimeout = time.Minute
	// aliveInterval is how often a stream sends a keepalive and checks the client's login.
	aliveInterval = 15 * time.Second
	// maxFetch and maxBatch limit a stream's memory use: the size of a fetch response, and the size of a decompressed
	// batch.
	maxFetch = 256 << 10
	maxBatch = 16 << 20
	// maxIDPartitions is the maximum number of partitions for which every server-sent event carries an ID. The ID lists
	// the next offset of each partition, so that the client can resume from there. If a stream has more partitions,
	// only the last event of each fetch carries an ID, because the IDs would be larger than the records.
	maxIDPartitions = 32
)

// stream sends the records of a topic, or those of one key.
func (c *call) stream() error {
	topic, values := c.r.PathValue("topic"), c.r.URL.Query()
	q := browse.Query{Topics: []string{topic}, Rack: c.gateway.Rack, Timeout: timeout}
	now := time.Now()
	var err error
	if from := values.Get("from"); from != "" {
		if q.From, err = browse.ParsePosition(from, now); err != nil {
			return invalid(err)
		}
	}
	if until := values.Get("until"); until != "" {
		to, err := browse.ParsePosition(until, now)
		if err != nil {
			return invalid(err)
		}
		q.To = &to
	}
	if partitions := values.Get("partition"); partitions != "" {
		if q.Partitions, err = browse.ParsePartitions(partitions); err != nil {
			return invalid(err)
		}
	}
	limit := int64(-1)
	if text := values.Get("limit"); text != "" {
		if limit, err = strconv.ParseInt(text, 10, 64); err != nil || limit < 1 {
			return invalid(fmt.Errorf("invalid limit %q: use a number greater than 0", text))
		}
	}
	switch isolation := values.Get("isolation"); isolation {
	case "uncommitted":
	case "", "committed":
		q.Committed = true
	default:
		return invalid(fmt.Errorf("invalid isolation %q: use uncommitted or committed", isolation))
	}
	decoder := browse.Decoder{Form: schema.Bare, Schemas: c.gateway.schemasOf(c.Client, values.Get("schema_context"), "schema_context")}
	if decoder.Format, err = browse.ParseFormat(values.Get("format")); err != nil {
		return invalid(err)
	}
	filter, err := browse.ParseFilter(values.Get("q"), decoder.Schemas)
	if err != nil {
		return invalid(err)
	}
	key, err := c.keyQuery(q)
	if err != nil {
		return invalid(err)
	}
	onGap, err := c.gapPolicy()
	if err != nil {
		return err
	}
	if id := c.r.Header.Get("Last-Event-ID"); id != "" {
		if q.Resume, err = parseID(id); err != nil {
			return invalid(err)
		}
		// A date still selects records. A time such as -1h has moved since the first request, and would skip some. Counted
		// back from 1970, it selects all.
		q.From, err = browse.ParsePosition(values.Get("from"), time.UnixMilli(0))
		if err != nil || q.From.Kind != admin.AtTime || q.From.N <= 0 {
			q.From = admin.Position{}
		}
	}

	if !c.gateway.MayRead(c.Client, topic) {
		return httpapi.Errorf(40301, "the request requires the Read permission on topic %q", topic)
	}
	rules, err := c.maskRules()
	if err != nil {
		return err
	}
	c.mask = browse.NewMask(rules, topic, decoder.Schemas)
	if err := c.gateway.enter(c.Client); err != nil {
		return err
	}
	defer c.gateway.leave(c.Client)
	if key != nil {
		return c.history(*key, limit, &decoder)
	}
	ctx, cancel := context.WithTimeout(c.r.Context(), timeout)
	reader, err := browse.Plan(ctx, c.brokers, q)
	cancel()
	if err != nil {
		return err
	}
	for _, e := range reader.Missed {
		if onGap.StopsAt(e) {
			c.gateway.Gaps.Add(e)
			return stoppedAt(e) // the status tells browsers not to reconnect
		}
	}
	if q.Resume != nil && reader.Finished() && len(reader.Missed) == 0 {
		c.w.WriteHeader(http.StatusNoContent) // tells browsers not to reconnect
		return nil
	}
	at := reader.Cursors[0].Clone()
	out, ctx, err := c.open(&at)
	if err != nil {
		return nil // the client has already received a response or has disconnected
	}
	ctx, cancel = context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.gateway.closing, cancel)() // the HTTP server does not close WebSocket connections
	err = c.send(ctx, reader, filter, &decoder, limit, onGap, &at, out)
	if err == nil {
		err = filter.Refusal()
	}
	if errors.As(err, new(*browse.FilterError)) {
		err = invalid(err)
	}
	if err != nil && c.gateway.closing.Err() != nil {
		err = errStopping
	}
	out.end(err)
	return nil
}

// enter counts a new stream, or a consumer that starts reading records, against the limits. It returns an error if the
// client or the node already has too many streams and consumers.
func (g *Gateway) enter(c Client) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case g.closing.Err() != nil:
		return errStopping
	case g.streams[c] >= maxClientStreams:
		return httpapi.Errorf(42901, "you already have %d streams and consumers on this node: close one first", maxClientStreams)
	case g.total >= g.MaxStreams:
		return httpapi.NewError(42901, "this node has too many streams and consumers at the moment")
	}
	g.streams[c]++
	g.total++
	return nil
}

func (g *Gateway) leave(c Client) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.total--
	if g.streams[c]--; g.streams[c] == 0 {
		delete(g.streams, c)
	}
	if g.total == 0 && g.closing.Err() != nil {
		close(g.ended)
	}
}

// send sends records until the end of the query. The error is nil if the client has received everything that it asked
// for.
func (c *call) send(ctx context.Context, reader *browse.Reader, filter *browse.Filter, decoder *browse.Decoder,
	limit int64, onGap follow.Policy, at *follow.Cursor, out output) error {
	for _, e := range reader.Missed {
		if err := c.report(e, onGap, out); err != nil {
			return err
		}
	}
	if err := out.flush(); err != nil {
		return err
	} else if reader.Finished() {
		return reportHeldUp(reader.HeldUp, onGap, out)
	}
	var memory decompressor
	err := reader.Open(c.gateway.Connect(c.Client), kgo.FetchMaxBytes(maxFetch), kgo.FetchMaxPartitionBytes(maxFetch), kgo.WithDecompressor(&memory))
	if err != nil {
		return err
	}
	defer reader.Client().Close()
	var line []byte
	alive := time.Now()
	for {
		happened, batches, err := reader.Poll(ctx)
		if err != nil {
			return err
		}
		if c.groupsExpired() {
			return errLoginEnded
		}
		for _, e := range happened {
			if err := c.report(e, onGap, out); err != nil {
				return err
			}
			if e.Kind == follow.Recreated {
				at.ID, at.Next = reader.TopicID(e.Topic), map[int32]int64{0: 0}
			} else if e.Moves() {
				at.Next[e.Partition] = e.To
			}
		}
		for i, b := range batches {
			for j, r := range b.Records {
				at.Next[b.Partition] = r.Offset + 1
				if r.Attrs.IsControl() {
					continue
				}
				if r, err = c.mask.ApplyKafka(ctx, r); err != nil { // first, so that a filter cannot test guesses
					return err
				}
				if matches, err := filter.MatchKafka(ctx, r); err != nil {
					return err
				} else if !matches {
					continue
				}
				if line, err = decoder.AppendJSON(ctx, line[:0], r); err != nil {
					return err
				}
				last := i == len(batches)-1 && j == len(b.Records)-1
				if err := out.record(line, last || len(at.Next) <= maxIDPartitions); err != nil {
					return err
				}
				if limit--; limit == 0 {
					return nil
				}
			}
			if b.Next > 0 {
				at.Next[b.Partition] = b.Next
			}
		}
		memory.sent()
		finished := reader.Finished()
		if len(batches) == 0 {
			if finished, err = reader.CheckEnd(ctx); err != nil {
				return err
			}
		}
		if now := time.Now(); now.Sub(alive) >= aliveInterval {
			alive = now
			if !c.Valid() {
				return errLoginEnded
			}
			err = out.alive()
		}
		if err == nil {
			err = out.flush()
		}
		if err != nil {
			return err
		} else if finished {
			return reportHeldUp(reader.HeldUp, onGap, out)
		}
	}
}

// output sends records in one of the formats. Each record's line ends with a newline. resumable means that a client
// which loses the connection after this record must be able to resume from the next one, if the format supports that.
type output interface {
	record(line []byte, resumable bool) error
	notice(line []byte) error // sends a follow.Notice
	alive() error             // sends a keepalive to an idle client
	flush() error
	end(err error) // ends the stream, and sends err to the client if it is not nil
}

// open starts the response in the format that the client requested. The returned context is canceled when the client
// disconnects.
func (c *call) open(at *follow.Cursor) (output, context.Context, error) {
	if c.wantsSocket() {
		conn, err := websocket.Accept(c.w, c.r, nil) // rejects cross-origin requests
		if err != nil {
			return nil, nil, err
		}
		ctx := conn.CloseRead(context.WithoutCancel(c.r.Context()))
		return &socket{conn, ctx}, ctx, nil
	}
	h := c.w.Header()
	h.Set("Cache-Control", "no-store")
	h.Set("X-Accel-Buffering", "no") // for nginx
	control := http.NewResponseController(c.w)
	l := &lines{control: control, out: bufio.NewWriterSize(&deadlineWriter{c.w, control}, 32<<10)}
	if !c.wantsEvents() {
		h.Set("Content-Type", ndjsonType)
		return l, c.r.Context(), l.flush()
	}
	h.Set("Content-Type", "text/event-stream")
	return &events{lines: l, at: at}, c.r.Context(), nil // the first ID must follow the gaps that it has passed
}

// wantsSocket reports whether the client asks for a WebSocket. Other upgrades, such as to HTTP/2, are ignored.
func (c *call) wantsSocket() bool { return strings.EqualFold(c.r.Header.Get("Upgrade"), "websocket") }

// wantsEvents reports whether the client asks for server-sent events.
func (c *call) wantsEvents() bool {
	return !c.wantsSocket() && strings.Contains(c.r.Header.Get("Accept"), "text/event-stream")
}

// deadlineWriter sets a new deadline for each write, so that a stream can run indefinitely.
type deadlineWriter struct {
	http.ResponseWriter
	control *http.ResponseController
}

func (p *deadlineWriter) Write(b []byte) (int, error) {
	_ = p.control.SetWriteDeadline(time.Now().Add(stallTimeout))
	return p.ResponseWriter.Write(b)
}

// lines sends each record as a line of JSON.
type lines struct {
	control *http.ResponseController
	out     *bufio.Writer
}

func (l *lines) record(line []byte, _ bool) error {
	_, err := l.out.Write(line)
	return err
}

func (l *lines) notice(line []byte) error { return l.record(line, false) }

func (l *lines) alive() error { return nil }

func (l *lines) flush() error {
	if err := l.out.Flush(); err != nil {
		return err
	}
	_ = l.control.SetWriteDeadline(time.Now().Add(stallTimeout))
	return l.control.Flush()
}

func (l *lines) end(err error) {
	if err != nil {
		_, _ = l.out.Write(append(errorText(err), '\n'))
	}
	_ = l.flush()
}

func errorText(err error) []byte {
	text, _ := json.Marshal(explain(err)) // cannot fail: the error is a number and a string
	return text
}

// events sends each record as a server-sent event. The event ID contains the next offset of each partition, so that a
// browser that reconnects receives the records it missed.
type events struct {
	*lines
	at *follow.Cursor
	id string // the last one that was sent
}

func (e *events) record(line []byte, resumable bool) (err error) {
	if resumable {
		e.id = formatID(e.at)
		_, err = fmt.Fprintf(e.out, "id: %s\n", e.id)
	}
	if err == nil {
		_, err = fmt.Fprintf(e.out, "data: %s\n", line)
	}
	return err
}

func (e *events) notice(line []byte) error {
	_, err := fmt.Fprintf(e.out, "event: notice\ndata: %s\n", line)
	return err
}

// flush also sends the ID if it has moved without a record: past a gap, a transaction marker or records that the filter
// has left out. A client that resumed before them would otherwise hear of a gap once they are deleted.
func (e *events) flush() error {
	if id := formatID(e.at); id != e.id {
		e.id = id
		if _, err := fmt.Fprintf(e.out, "id: %s\n\n", id); err != nil {
			return err
		}
	}
	return e.lines.flush()
}

func (e *events) alive() error {
	_, err := e.out.WriteString(":\n\n")
	return err
}

func (e *events) end(err error) {
	if err != nil {
		_, _ = fmt.Fprintf(e.out, "event: error\ndata: %s\n\n", errorText(err))
	}
	_ = e.lines.flush() // without a new ID, which may be past a record that has failed
}

// socket sends each record as a WebSocket message.
type socket struct {
	conn *websocket.Conn
	ctx  context.Context
}

func (s *socket) record(line []byte, _ bool) error {
	ctx, cancel := context.WithTimeout(s.ctx, stallTimeout)
	defer cancel()
	return s.conn.Write(ctx, websocket.MessageText, line[:len(line)-1])
}

func (s *socket) notice(line []byte) error { return s.record(line, false) }

func (s *socket) alive() error {
	ctx, cancel := context.WithTimeout(s.ctx, stallTimeout)
	defer cancel()
	return s.conn.Ping(ctx)
}

func (s *socket) flush() error { return nil }

func (s *socket) end(err error) {
	if err == nil {
		_ = s.conn.Close(websocket.StatusNormalClosure, "")
		return
	}
	reason := explain(err).Message
	_ = s.conn.Close(websocket.StatusInternalError, strings.ToValidUTF8(reason[:min(len(reason), 120)], ""))
}
