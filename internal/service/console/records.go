package console

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/follow"
)

const (
	// progressInterval is how often a stream reports its progress, and checks the user's login.
	progressInterval = 500 * time.Millisecond
	// recordsDelay is how long a matching record may be held back so that it can be sent along with later matches.
	recordsDelay = 50 * time.Millisecond
	// maxSearchTime limits how long one request searches. The client can continue with the cursor in the response.
	maxSearchTime = 5 * time.Minute
	// stallTimeout is how long a client may go without reading a stream.
	stallTimeout = time.Minute
	// A live stream looks for new records every liveInterval, and shows at most liveRecords of them each time, which
	// is 50 per second.
	liveInterval, liveRecords = 200 * time.Millisecond, 10
	// liveBurst is how many records a live stream shows at once after a second without new records.
	liveBurst = 50
)

// selection is the part of a topic that a request is about.
type selection struct {
	name       string
	filter     *browse.Filter
	numbers    []int32
	from       admin.Position
	until      *admin.Position
	period     browse.Period // of from and until; the source skips the records outside it
	key        *string
	onGap      follow.Policy
	keyOf      string      // the PARTITION/OFFSET of a record with the key
	topic      admin.Topic // the fields from here on are set by open
	partitions []admin.TopicPartition
	ranges     []admin.Range
	source     *browse.Source
}

// selectRecords checks that the user may read the topic in the URL path, and parses the filter q and the positions.
func (c *call) selectRecords(q, from, until string, partitions []int32) (s *selection, err error) {
	s = &selection{name: c.r.PathValue("topic"), numbers: partitions}
	if err := c.need(auth.Read, auth.Topic, s.name); err != nil {
		return nil, err
	}
	if s.onGap, err = follow.ParsePolicy(c.parameter("on_gap")); err != nil {
		return nil, invalid("on_gap", "%v", err)
	}
	if from != "" {
		if s.from, err = position("from", from); err != nil {
			return nil, err
		}
	}
	if until != "" {
		to, err := position("until", until)
		if s.until = &to; err != nil {
			return nil, err
		}
	}
	if err := browse.CheckOrder(s.from, s.until); err != nil {
		return nil, invalid("until", "%v", err)
	}
	s.period, s.until = browse.PeriodOf(s.from, s.until)
	s.filter, err = browse.ParseFilter(q, c.schemas())
	return s, err
}

// partitionParameter returns the partitions that the query selects, or nil for all partitions.
func (c *call) partitionParameter() ([]int32, error) {
	text := c.parameter("partition")
	if text == "" {
		return nil, nil
	}
	partitions, err := browse.ParsePartitions(text)
	if err != nil {
		return nil, invalid("partition", "%v", err)
	}
	return partitions, nil
}

// selectByQuery is like selectRecords, but takes its arguments from the URL's query parameters.
func (c *call) selectByQuery() (*selection, error) {
	partitions, err := c.partitionParameter()
	if err != nil {
		return nil, err
	}
	s, err := c.selectRecords(c.parameter("q"), c.parameter("from"), c.parameter("until"), partitions)
	if err != nil {
		return nil, err
	}
	if s.keyOf = c.parameter("key_of"); c.r.URL.Query().Has("key") {
		s.key = new(c.r.URL.Query().Get("key"))
	}
	return s, nil
}

// open finds the offsets of a selection. The caller must have called enter first.
func (c *call) open(s *selection) (err error) {
	if s.topic, s.partitions, err = c.choosePartitions(s.name, s.numbers); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(c.ctx, timeout)
	defer cancel()
	s.source = browse.NewSource(c.kafka, s.topic, timeout)
	if s.source.Mask, err = c.mask(s.name); err != nil {
		return err
	}
	if s.ranges, err = admin.New(c.kafka, timeout).Ranges(ctx, s.partitions, s.from, s.until, false); err != nil {
		return err
	}
	err = s.narrowToKey(ctx) // the record that names the key can be outside the period
	s.source.Period = s.period
	return err
}

// stream is a response that is sent incrementally.
type stream struct {
	*call
	mediaType string
	began     bool
}

func (s *stream) Write(b []byte) (int, error) {
	if !s.began {
		s.began = true
		s.w.Header().Set("Content-Type", s.mediaType)
		s.w.Header().Set("X-Accel-Buffering", "no") // for nginx
	}
	if !s.Valid() {
		return 0, errLoggedOut
	}
	return s.write(b)
}

func (s *stream) write(b []byte) (int, error) {
	control := http.NewResponseController(s.w)
	_ = control.SetWriteDeadline(time.Now().Add(stallTimeout))
	n, err := s.w.Write(b)
	return n, cmp.Or(err, control.Flush())
}

func (s *stream) send(line any) error { return json.NewEncoder(s).Encode(line) }

// end returns err if nothing has been sent yet. Otherwise, it sends err as the last line of the response.
func (s *stream) end(err error, line func(*Error) any) error {
	if err == nil || !s.began {
		return err
	}
	text, _ := json.Marshal(line(s.explain(err))) // cannot fail
	_, _ = s.write(append(text, '\n'))
	return nil
}

// search is a request for records.
type search struct {
	stream
	*selection
	presenter *presenter
	limit     int
	started   time.Time
	reported  time.Time // when progress was last sent
	progress  Progress
	found     []Record       // not sent yet
	events    []follow.Event // not sent yet
	at        follow.Cursor  // where a live stream continues
	counted   int64          // the bytes that have been added to Console.readBytes
	announced bool           // the first line has been sent
}

func (c *call) records() (err error) {
	s := &search{stream: stream{call: c, mediaType: ndjson}}
	if s.selection, err = c.selectByQuery(); err != nil {
		return err
	} else if s.presenter, err = c.presenter(listBytes); err != nil {
		return err
	} else if s.limit, err = c.number("limit", 100, 1000); err != nil {
		return err
	}
	switch order := cmp.Or(c.parameter("order"), "newest"); order {
	case "newest", "oldest":
		err = s.run(order == "newest")
	case "live":
		err = s.follow()
	default:
		err = invalid("order", "invalid order %q: use newest, oldest or live", order)
	}
	return s.end(err, func(e *Error) any { return RecordsLine{Records: s.found, Notices: s.notices(), Error: e} })
}

// flush adds the matches that have been found to a line, and sends the line.
func (s *search) flush(line RecordsLine) error {
	if !s.announced {
		s.announced, line.Filter = true, s.filter.Kind()
	}
	line.Records, s.found = s.found, nil
	return s.send(line)
}

// report returns the progress of a search.
func (s *search) report() *Progress {
	s.reported = time.Now()
	s.readBytes.Add(s.source.Bytes - s.counted)
	s.counted = s.source.Bytes
	s.progress.Read = min(s.source.Read, s.progress.Of)
	s.progress.Rate = round(float64(s.progress.Read) / max(s.reported.Sub(s.started).Seconds(), 0.001))
	s.reportFilter()
	return &s.progress
}

// reportFilter adds the filter's failures and hints to the progress.
func (s *search) reportFilter() {
	s.progress.Missing, s.progress.Failures = s.filter.Failures()
	s.progress.Hints = s.filter.Hints()
	if s.filter.Mistake() != "" && s.parameter("cursor") != "" {
		s.progress.Hints = nil // the filter may have suited the records of earlier requests
	}
}

// begin waits until the concurrency limit lets the search run, and then finds what to read.
func (s *search) begin(newestFirst bool) (scope browse.Scope, err error) {
	if s.filter == nil && s.period.IsAll() { // the request is cheap: it reads little more than it returns
		err = s.enter(s.calls, nil)
	} else {
		err = s.enter(s.searches, func() error { return s.flush(RecordsLine{Progress: &Progress{Waiting: true}}) })
	}
	if err == nil {
		err = s.open(s.selection)
	}
	if err == nil {
		scope, err = s.scope(newestFirst)
	}
	s.started, s.reported, s.progress.Of = time.Now(), time.Now(), scope.Length()
	return scope, err
}

// scope returns what the search has to read in its open selection.
func (s *search) scope(newestFirst bool) (browse.Scope, error) {
	ctx, cancel := context.WithTimeout(s.ctx, timeout)
	defer cancel()
	cursor, near := s.parameter("cursor"), s.parameter("near")
	switch {
	case cursor != "":
		scope, err := browse.ParseCursor(cursor, s.topic)
		if err != nil && !errors.As(err, new(follow.Event)) {
			err = invalid("cursor", "%v", err)
		}
		return scope, err
	case near == "":
		return s.source.Scope(ctx, s.ranges)
	case !newestFirst:
		return browse.Scope{}, invalid("near", "near needs the order newest")
	}
	partition, offset, err := s.parsePlace("near", near)
	if err != nil {
		return browse.Scope{}, err
	}
	return s.source.Near(ctx, s.ranges, partition, offset, s.limit/2)
}

func (s *search) run(newestFirst bool) error {
	scope, err := s.begin(newestFirst)
	if err != nil {
		return err
	}
	s.source.Gap = s.note
	merge := browse.NewSearch(s.source, scope, s.filter, newestFirst, s.limit, s.presenter.record)
	reach := func() {
		if ms, ok := merge.Reached(); ok {
			s.progress.Reached = new(browse.Time(ms))
		}
	}
	s.source.Fetched = func() error {
		if quiet := time.Since(s.reported); quiet < progressInterval && (len(s.found) == 0 || quiet < recordsDelay) {
			return nil
		}
		reach()
		return s.flush(RecordsLine{Progress: s.report()})
	}
	done := "end"
	for !merge.Finished() {
		if s.progress.Matches == int64(s.limit) {
			done = "limit"
			break
		} else if time.Since(s.started) > maxSearchTime {
			done = "time"
			break
		}
		if r, found, err := merge.Next(s.ctx); err != nil {
			return err
		} else if found {
			s.found, s.progress.Matches = append(s.found, r), s.progress.Matches+1
		}
	}
	reach()
	return s.flush(RecordsLine{Progress: s.report(), Notices: s.notices(), Done: done, Next: merge.Cursor()})
}

// follow sends a sample of the new records, until the client disconnects.
func (s *search) follow() (err error) {
	if s.waits.try(s.Client) != nil {
		return errBusy
	}
	defer s.waits.leave(s.Client)
	s.from, s.until = admin.Position{Kind: admin.Latest}, nil
	if err := s.open(s.selection); err != nil {
		return err
	}
	s.source.Gap = s.note
	s.at = browse.NewCursor(s.topic, s.ranges, len(s.ranges) < len(s.topic.Partitions) || s.numbers != nil)
	s.at.Latest = true
	credit, last := liveBurst, time.Now()
	for err = s.flush(RecordsLine{Progress: &s.progress}); err == nil; last = s.reported {
		before := s.progress.Read
		if err = s.sleep(liveInterval); err == nil {
			err = s.readNew(credit)
		}
		if s.reported = time.Now(); err == nil {
			credit = min(credit-len(s.found)+liveRecords, liveBurst)
			rate := float64(s.progress.Read-before) / s.reported.Sub(last).Seconds()
			s.progress.Rate = round(0.8*s.progress.Rate + 0.2*rate)
			s.reportFilter()
			err = s.flush(RecordsLine{Progress: &s.progress, Notices: s.notices()})
		}
	}
	return err
}

// readNew reads the records that have arrived, and keeps the newest n matches, oldest first. If there is no filter,
// it counts the remaining records without reading them.
func (s *search) readNew(n int) error {
	fresh, err := s.newRanges()
	if err != nil {
		return err
	}
	s.progress.Read += browse.Length(fresh)
	matches, err := browse.Newest(s.ctx, s.source, fresh, s.filter, n, s.presenter.record, &s.found)
	s.progress.Matches += matches
	slices.Reverse(s.found)
	if isTopicGone(err) {
		return nil // the next round reports it
	}
	return err
}

func (c *call) checkFilter() (FilterCheck, error) {
	if err := c.enter(c.views, nil); err != nil {
		return FilterCheck{}, err
	}
	filter, err := browse.ParseFilter(c.parameter("q"), nil)
	return FilterCheck{filter.Kind()}, err
}

// readOne calls visit for the record that the URL path identifies.
func (c *call) readOne(visit func(*browse.Record) error) error {
	partition, err := strconv.ParseUint(c.r.PathValue("partition"), 10, 31)
	offset, err2 := strconv.ParseUint(c.r.PathValue("offset"), 10, 62)
	if err != nil || err2 != nil {
		return invalid("offset", "the partition and the offset must be numbers")
	}
	s, err := c.selectRecords("", "", "", []int32{int32(partition)})
	if err = cmp.Or(err, c.enter(c.calls, nil)); err == nil {
		err = c.open(s)
	}
	if err != nil {
		return err
	}
	r, at := s.ranges[0], int64(offset)
	missing := &Error{Status: http.StatusNotFound, Code: "record_deleted"}
	switch name := fmt.Sprintf("%s/%d/%d", s.name, r.Partition, at); {
	case at < r.From:
		missing.Message = fmt.Sprintf("%s has been deleted; the partition now starts at offset %d", name, r.From)
		return missing
	case at >= r.To:
		missing.Code, missing.Message = "not_found", fmt.Sprintf("%s has not been written; the next offset is %d", name, r.To)
		return missing
	default:
		missing.Message = name + " has been replaced by a newer record with the same key, has been erased, or marks the end of a transaction"
	}
	result := error(missing)
	err = s.source.Scan(c.ctx, r.Partition, at, at+1, func(r *browse.Record) error {
		result = visit(r)
		return nil
	})
	return cmp.Or(err, result)
}

func (c *call) record() (shown Record, err error) {
	p, err := c.presenter(detailBytes)
	if err != nil {
		return shown, err
	}
	err = c.readOne(func(r *browse.Record) (err error) {
		shown, err = p.record(r)
		return err
	})
	return shown, err
}

func (c *call) value() error {
	return c.readOne(func(r *browse.Record) error {
		c.attach(fmt.Sprintf("%s-%d-%d.bin", c.r.PathValue("topic"), r.Partition, r.Offset))
		c.w.Header().Set("Content-Type", "application/octet-stream")
		_, _ = c.w.Write(r.Value)
		return nil
	})
}

// attach makes browsers download the response as a file. The name may contain only characters that are valid in topic
// names.
func (c *call) attach(name string) {
	c.w.Header().Set("Content-Disposition", `attachment; filename="`+name+`"`)
}

func (c *call) histogram() (h Histogram, err error) {
	s := &selection{name: c.r.PathValue("topic")}
	buckets, err := c.number("buckets", 240, 1000)
	if err == nil {
		s.numbers, err = c.partitionParameter()
	}
	if err = cmp.Or(err, c.need(auth.Describe, auth.Topic, s.name)); err == nil {
		err = c.enter(c.calls, nil)
	}
	if err == nil {
		err = c.open(s)
	}
	if err != nil {
		return h, err
	}
	now := time.Now().UTC().Truncate(time.Millisecond)
	from, counts, err := s.source.Histogram(c.ctx, s.ranges, now, buckets)
	if len(counts) == 0 {
		return Histogram{Counts: []int64{}}, err
	}
	return Histogram{&from, &now, counts}, err
}
