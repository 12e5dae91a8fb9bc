package gateway

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/base/textfile"
	"github.com/gregorhq/gregor/internal/service/httpapi"
)

const (
	// maxPending limits the number of unacknowledged records in a stream.
	maxPending = 1000
	// maxEntries limits the number of records in a batch.
	maxEntries = 1000
	// largePart is a record size, in bytes. After reading a larger record, recordStream replaces its decoder in order
	// to free the decoder's large buffer.
	largePart = 64 << 10
)

// recordRequest is a record that a client wants to write.
type recordRequest struct {
	Partition *int32          `json:"partition_id"`
	Headers   items[headerV3] `json:"headers"`
	Key       *content        `json:"key"`
	Value     *content        `json:"value"`
	Timestamp *time.Time      `json:"timestamp"`
}

// tolerates allows what the URL says too.
func (recordRequest) tolerates(field string) bool {
	return field == "cluster_id" || field == "topic_name"
}

type headerV3 struct {
	Name  string `json:"name"`
	Value []byte `json:"value"`
}

// recordResponse describes where a record was written.
type recordResponse struct {
	ID        string    `json:"id,omitempty"` // the entry's id, if the record was sent in a batch
	Code      int       `json:"error_code,omitempty"`
	Cluster   string    `json:"cluster_id"`
	Topic     string    `json:"topic_name"`
	Partition int32     `json:"partition_id"`
	Offset    int64     `json:"offset"`
	Timestamp time.Time `json:"timestamp"`
	Key       *stored   `json:"key,omitempty"`
	Value     *stored   `json:"value,omitempty"`
}

// writeRequest starts writing a record. The returned function waits until the cluster has acknowledged it.
func (w *writer) writeRequest(r *recordRequest) func() (*recordResponse, error) {
	response := &recordResponse{Cluster: w.gateway.ClusterID(), Topic: w.topic}
	record, err := w.record(r, response)
	if err != nil {
		failed := explain(err)
		return func() (*recordResponse, error) { return nil, failed }
	}
	wait := w.write(record)
	return func() (*recordResponse, error) {
		err := wait()
		response.Partition, response.Offset, response.Timestamp = record.Partition, record.Offset, record.Timestamp.UTC().Truncate(time.Millisecond)
		return response, err
	}
}

// record returns the record for a request. It also fills in the Key and Value fields of response.
func (w *writer) record(r *recordRequest, response *recordResponse) (record *kgo.Record, err error) {
	record = &kgo.Record{Topic: w.topic, Partition: -1}
	if r.Partition != nil {
		if record.Partition = *r.Partition; record.Partition < 0 {
			return nil, invalid(fmt.Errorf("invalid partition_id %d: use 0 or more", record.Partition))
		}
	}
	if r.Timestamp != nil {
		record.Timestamp = *r.Timestamp
	}
	for _, h := range r.Headers {
		record.Headers = append(record.Headers, kgo.RecordHeader{Key: h.Name, Value: h.Value})
	}
	if record.Key, response.Key, err = w.encode(w.topic, true, r.Key); err != nil {
		return nil, fmt.Errorf("key: %w", err)
	}
	if record.Value, response.Value, err = w.encode(w.topic, false, r.Value); err != nil {
		return nil, fmt.Errorf("value: %w", err)
	}
	return record, nil
}

// produceStream writes records for as long as the client keeps sending them, and responds to each in order. The HTTP
// status is 200 even if records fail. With the strict=true parameter, the HTTP status reflects the result of the first
// record.
func (c *call) produceStream() error {
	if err := c.checkNoRecordParameters(); err != nil {
		return err
	}
	parts := c.gateway.requests.Parts(c.w, c.r, stallTimeout)
	defer parts.Next()
	text := &unmarked{Reader: parts}
	stream := &recordStream{parts: parts, rest: text, decoder: json.NewDecoder(text), lenient: c.ignoresUnknown()}
	request, err := stream.next()
	if err == io.EOF {
		return httpapi.NewError(codeNoRecord, "the request has no record")
	} else if err != nil {
		return err
	}
	_ = http.NewResponseController(c.w).EnableFullDuplex() // not supported with HTTP/2, which needs no such call
	w := c.creatingWriter(c.r.PathValue("topic"))
	pending, sent := make(chan func() (*recordResponse, error), maxPending), make(chan struct{})
	go func() {
		defer close(sent)
		c.sendResponses(pending)
	}()
	checked := time.Now()
	for err == nil {
		if c.groupsExpired() {
			err = errLoginEnded
			break
		}
		if now := time.Now(); now.Sub(checked) >= aliveInterval {
			if checked = now; !c.Valid() {
				err = errLoginEnded
				break
			}
		}
		wait := w.writeRequest(request)
		request = nil
		stream.free() // before the send below, which may block until the client reads earlier responses
		pending <- wait
		request, err = stream.next()
	}
	if err != io.EOF {
		pending <- func() (*recordResponse, error) { return nil, err }
	}
	close(pending)
	<-sent
	return nil
}

// sendResponses sends each record's result as soon as it is known.
func (c *call) sendResponses(pending <-chan func() (*recordResponse, error)) {
	control := http.NewResponseController(c.w)
	out := json.NewEncoder(&deadlineWriter{c.w, control})
	out.SetEscapeHTML(false)
	begun := false
	for wait := range pending {
		response, err := wait()
		status, answer := http.StatusOK, any(response)
		if err != nil {
			e := explain(err)
			status, answer = e.Status(), e
		} else {
			response.Code = http.StatusOK
		}
		if !begun {
			begun = true
			c.w.Header().Set("Content-Type", jsonType)
			if strings.Contains(c.r.Header.Get("Accept"), ndjsonType) {
				c.w.Header().Set("Content-Type", ndjsonType)
			}
			if c.r.URL.Query().Get("strict") != "true" { // strict is for clients that send a single record
				status = http.StatusOK
			}
			c.w.WriteHeader(status)
		}
		_ = out.Encode(answer) // if the HTTP client has disconnected, its Kafka requests are canceled too
		if len(pending) == 0 {
			_ = control.Flush()
		}
	}
}

// unmarked reads JSON that may begin with a byte order mark. Unlike textfile.NewReader, it needs no buffer for a body
// without one.
type unmarked struct {
	io.Reader
	begun bool
}

func (u *unmarked) Read(p []byte) (int, error) {
	n, err := u.Reader.Read(p)
	if !u.begun && n > 0 {
		if u.begun = true; p[0] >= utf8.RuneSelf {
			u.Reader = textfile.NewReader(io.MultiReader(bytes.NewReader(bytes.Clone(p[:n])), u.Reader), textfile.Strict)
			return u.Reader.Read(p)
		}
	}
	return n, err
}

// recordStream reads the records in a request body, which is a sequence of JSON objects.
type recordStream struct {
	parts interface {
		io.Reader
		Next()
	}
	rest    io.Reader // what the decoder reads
	decoder *json.Decoder
	end     int64 // the decoder's input offset at the end of the previous record
	lenient bool  // unknown fields are ignored
}

// free releases the memory for the record that next returned most recently.
func (s *recordStream) free() {
	if s.decoder.InputOffset()-s.end > largePart { // the decoder would keep its buffer
		begun, _ := io.ReadAll(s.decoder.Buffered()) // cannot fail: it reads from memory
		s.rest = io.MultiReader(bytes.NewReader(begun), s.rest)
		s.decoder = json.NewDecoder(s.rest)
	}
	s.end = s.decoder.InputOffset()
	s.parts.Next()
}

// next returns the next record, or io.EOF. The caller must call free when it no longer needs the record.
func (s *recordStream) next() (*recordRequest, error) {
	request := new(recordRequest)
	err := s.decoder.Decode(&checked{request, s.lenient})
	var large *http.MaxBytesError
	switch {
	case err == nil, err == io.EOF:
		return request, err
	case errors.As(err, &large):
		return nil, err
	case errors.Is(err, os.ErrDeadlineExceeded):
		return nil, httpapi.NewError(http.StatusRequestTimeout, "timed out waiting for data from the client")
	}
	return nil, explainJSON(err)
}

// entry is a record in a batch.
type entry struct {
	ID string `json:"id"`
	recordRequest
}

// failedEntry says why a record in a batch was not written.
type failedEntry struct {
	ID string `json:"id"`
	*httpapi.Error
}

// produceBatch writes several records. Each of them succeeds or fails on its own.
func (c *call) produceBatch() error {
	var request struct {
		Entries items[entry] `json:"entries"`
	}
	if err := cmp.Or(c.checkNoRecordParameters(), c.decode(&request)); err != nil {
		return err
	}
	if n := len(request.Entries); n == 0 || n > maxEntries {
		return invalid(fmt.Errorf("a batch must have 1 to %d entries (got %d)", maxEntries, n))
	}
	seen := map[string]bool{}
	for _, e := range request.Entries {
		if e.ID == "" || seen[e.ID] {
			return invalid(fmt.Errorf("missing or duplicate id %q: each entry needs its own", e.ID))
		}
		seen[e.ID] = true
	}
	w := c.creatingWriter(c.r.PathValue("topic"))
	var pending []func() (*recordResponse, error)
	for i := range request.Entries {
		pending = append(pending, w.writeRequest(&request.Entries[i].recordRequest))
	}
	successes, failures := []*recordResponse{}, []failedEntry{}
	for i, wait := range pending {
		response, err := wait()
		if err != nil {
			failures = append(failures, failedEntry{request.Entries[i].ID, explain(err)})
			continue
		}
		response.ID = request.Entries[i].ID
		successes = append(successes, response)
	}
	c.reply(http.StatusMultiStatus, map[string]any{"successes": successes, "failures": failures})
	return nil
}
