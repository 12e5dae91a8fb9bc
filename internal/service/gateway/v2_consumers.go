package gateway

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/base/pattern"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/httpapi"
	"github.com/gregorhq/gregor/internal/service/schema"
)

// Error codes for consumer problems.
const (
	codeNoConsumer     = 40403
	codeOtherFormat    = 40601
	codeConsumerExists = 40902
	codeIllegalState   = 40903
	codeInvalidConfig  = 42204
	codeUndecodable    = 50002
)

var errNoConsumer = httpapi.NewError(codeNoConsumer, "Consumer instance not found.")

// consumerKey returns the key of the named consumer in the group from the request path. The key includes the client's
// principal, so a client can reach only its own consumers.
func (c *call) consumerKey(name string) consumerKey {
	principal := c.Principal.String()
	if c.Principal == auth.Anonymous {
		principal += "@" + c.Host
	}
	return consumerKey{principal, c.r.PathValue("group"), name}
}

// withConsumer locks the consumer that the path names, and calls answer with it.
func (c *call) withConsumer(answer func(*call, *consumer) error) error {
	g := c.gateway
	g.mu.Lock()
	s := g.consumers[c.consumerKey(c.r.PathValue("instance"))]
	g.mu.Unlock()
	if s == nil {
		return errNoConsumer
	}
	if err := s.lock(c.r.Context()); err != nil {
		return err
	}
	defer func() {
		s.used = time.Now()
		s.unlock()
	}()
	s.awaitOutcome()
	if err := c.r.Context().Err(); err != nil { // the client has gone while it waited
		return err
	}
	if !s.confirmGroups(c.Session) {
		return httpapi.NewError(codeNoConsumer, "Consumer instance not found. It was closed because your groups have changed.")
	}
	return answer(c, s)
}

// scalar is a string, number or boolean in JSON. Some clients send numbers and booleans in quotes.
type scalar string

// UnmarshalJSON implements json.Unmarshaler.
func (s *scalar) UnmarshalJSON(text []byte) error {
	if text[0] != '"' {
		*s = scalar(strings.TrimPrefix(string(text), "null"))
		return nil
	}
	return json.Unmarshal(text, (*string)(s))
}

// otherSettings is embedded in the settings of a new consumer.
type otherSettings struct{}

// tolerates allows the settings of other proxies, unless they seem to decide which records the client gets.
func (otherSettings) tolerates(field string) bool {
	mentions := func(word string) bool { return strings.Contains(strings.ToLower(field), word) }
	decides := slices.ContainsFunc([]string{"commit", "offset", "reset", "isolation", "gap", "context"}, mentions)
	return !decides || mentions("interval")
}

func (c *call) createConsumer() error {
	var request struct {
		otherSettings
		ID         string `json:"id"`
		Name       string `json:"name"`
		Format     string `json:"format"`
		Context    string `json:"schema.context"`
		Reset      string `json:"auto.offset.reset"`
		OnGap      string `json:"on.gap"`
		AutoCommit scalar `json:"auto.commit.enable"`
		// EnableAutoCommit is AutoCommit as Kafka's clients and Strimzi's bridge name it.
		EnableAutoCommit scalar `json:"enable.auto.commit"`
		Isolation        string `json:"isolation.level"`
		MinBytes         scalar `json:"fetch.min.bytes"`
		Wait             scalar `json:"consumer.request.timeout.ms"`
	}
	if err := c.decode(&request); err != nil {
		return err
	}
	o := consumerOptions{format: strings.ToLower(cmp.Or(request.Format, "binary")), reset: cmp.Or(request.Reset, "latest")}
	o.schemaContext, o.committed = request.Context, strings.EqualFold(request.Isolation, "read_committed")
	if !o.committed && request.Isolation != "" && !strings.EqualFold(request.Isolation, "read_uncommitted") {
		return httpapi.NewError(codeInvalidConfig, "Invalid consumer configuration: isolation.level must be read_committed or read_uncommitted")
	}
	if formats[o.format] == "" {
		return httpapi.NewError(http.StatusUnprocessableEntity, "Invalid format type.")
	}
	if !slices.Contains([]string{"earliest", "latest", "none"}, o.reset) {
		return httpapi.Errorf(codeInvalidConfig, "Invalid consumer configuration: auto.offset.reset is %q: use earliest, latest or none", o.reset)
	}
	var err error
	if o.onGap, err = follow.ParsePolicy(request.OnGap); err != nil {
		return httpapi.Errorf(codeInvalidConfig, "Invalid consumer configuration: on.gap: %v", err)
	}
	if o.onGap == "" && o.reset == "none" { // as in Kafka, the client wants no reset after a gap either
		o.onGap = follow.Stop
	}
	if o.autoCommit, err = strconv.ParseBool(string(cmp.Or(request.AutoCommit, request.EnableAutoCommit, "true"))); err != nil {
		return httpapi.NewError(codeInvalidConfig, "Invalid consumer configuration: auto.commit.enable must be true or false")
	}
	if o.minBytes, err = strconv.Atoi(string(cmp.Or(request.MinBytes, "-1"))); err != nil {
		return httpapi.NewError(codeInvalidConfig, "Invalid consumer configuration: fetch.min.bytes must be a number")
	}
	wait, err := strconv.Atoi(string(cmp.Or(request.Wait, "1000")))
	if err != nil || wait < 0 {
		return httpapi.NewError(codeInvalidConfig, "Invalid consumer configuration: consumer.request.timeout.ms must be 0 or more")
	}
	o.wait = min(time.Duration(wait)*time.Millisecond, maxWait)
	name := cmp.Or(request.ID, request.Name)
	if name == "" {
		name = "rest-consumer-" + rand.Text()
	}
	if len(c.r.PathValue("group"))+len(name) > maxNames {
		return httpapi.Errorf(codeInvalidConfig, "Invalid consumer configuration: the group and consumer names together exceed %d bytes", maxNames)
	}
	if err := c.addConsumer(name, o); err != nil {
		return err
	}
	return c.replyV2(object{"instance_id": name, "base_uri": c.URL + "/consumers/" + url.PathEscape(c.r.PathValue("group")) + "/instances/" + url.PathEscape(name)})
}

// addConsumer creates a consumer, which does not connect to the brokers until the client subscribes to topics or
// assigns partitions.
func (c *call) addConsumer(name string, o consumerOptions) error {
	g := c.gateway
	s := &consumer{gateway: g, key: c.consumerKey(name), client: c.Client, options: o, turn: make(chan struct{}, 1), used: time.Now(), at: newPositions()}
	s.groupsEnd = c.GroupsEnd
	s.decoder = browse.Decoder{Format: browse.Schema, Form: schema.Standard, Schemas: g.schemasOf(s.client, o.schemaContext, "schema.context")}
	g.mu.Lock()
	defer g.mu.Unlock()
	own := 0
	for key := range g.consumers { // any order
		if key.principal == s.key.principal {
			own++
		}
	}
	switch {
	case g.closing.Err() != nil:
		return errStopping
	case g.consumers[s.key] != nil:
		return httpapi.NewError(codeConsumerExists, "Consumer with specified consumer ID already exists in the specified consumer group.")
	case own >= maxClientConsumers:
		return httpapi.Errorf(42901, "you already have %d consumers on this node: delete one first", own)
	case len(g.consumers) >= maxConsumers:
		return httpapi.NewError(42901, "this node has too many consumers at the moment")
	}
	g.consumers[s.key] = s
	s.idle = time.AfterFunc(s.nextCheck(), s.expire)
	s.turn <- struct{}{} // only now, because the timer fires at once if the token has just expired
	return nil
}

func (c *call) noContent() error {
	c.w.WriteHeader(http.StatusNoContent)
	return nil
}

func (c *call) deleteConsumer(s *consumer) error {
	s.close()
	return c.noContent()
}

// errMixed is the error for clients that both subscribe to topics and assign partitions.
var errMixed = httpapi.NewError(codeIllegalState, "Illegal state: Subscription to topics, partitions and pattern are mutually exclusive")

// anyFields is embedded in a request that is refused anyway if a field is misspelt.
type anyFields struct{}

func (anyFields) tolerates(string) bool { return true }

func (c *call) subscribe(s *consumer) error {
	var request struct {
		anyFields
		Topics  items[string] `json:"topics"`
		Pattern string        `json:"topic_pattern"`
	}
	if err := c.decode(&request); err != nil {
		return err
	}
	switch {
	case (request.Pattern == "") == (len(request.Topics) == 0):
		return httpapi.NewError(http.StatusUnprocessableEntity, "use either topics or topic_pattern")
	case s.reader != nil && !s.member:
		return errMixed
	}
	topics := request.Topics
	if request.Pattern != "" {
		if _, err := pattern.Compile(request.Pattern); err != nil {
			return httpapi.Errorf(http.StatusUnprocessableEntity, "invalid topic_pattern %.100q: %v", request.Pattern, err)
		}
		topics = []string{"^(?:" + request.Pattern + ")$"}
	}
	if err := s.subscribe(topics, request.Pattern != ""); err != nil {
		return err
	}
	return c.noContent()
}

func (c *call) getSubscription(s *consumer) error {
	topics := append([]string{}, s.topics...)
	if s.member && s.topics == nil {
		for _, p := range s.at.partitions() {
			topics = append(topics, p.Topic)
		}
		topics = slices.Compact(topics)
	}
	return c.replyV2(object{"topics": topics})
}

func (c *call) unsubscribe(s *consumer) error {
	s.stop()
	return c.noContent()
}

// partitionRequest names a partition, and an offset if the request needs one.
type partitionRequest struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	Offset    *int64  `json:"offset"`
	Metadata  *string `json:"metadata"`
}

// tolerates lets a client name a position with the record that it has received.
func (partitionRequest) tolerates(field string) bool {
	return slices.Contains([]string{"key", "value", "headers"}, field)
}

func (p partitionRequest) name() admin.TopicPartition {
	return admin.TopicPartition{Topic: p.Topic, Partition: p.Partition}
}

// decodePartitions reads a request that contains partitions.
func (c *call) decodePartitions() ([]admin.TopicPartition, error) {
	var request struct {
		Partitions items[partitionRequest] `json:"partitions"`
	}
	if err := c.decode(&request); err != nil {
		return nil, err
	}
	if len(request.Partitions) == 0 {
		return nil, httpapi.NewError(http.StatusUnprocessableEntity, `missing partitions: use {"partitions":[{"topic":"TOPIC","partition":0}]}`)
	}
	var partitions []admin.TopicPartition
	for _, p := range request.Partitions {
		partitions = append(partitions, p.name())
	}
	return partitions, nil
}

func (c *call) assign(s *consumer) error {
	partitions, err := c.decodePartitions()
	switch {
	case err != nil:
		return err
	case s.member:
		return errMixed
	}
	if err := s.assign(c.r.Context(), c.brokers, partitions); err != nil {
		return err
	}
	return c.noContent()
}

func (c *call) getAssignments(s *consumer) error {
	partitions := []object{}
	for _, p := range s.at.partitions() {
		partitions = append(partitions, object{"topic": p.Topic, "partition": p.Partition})
	}
	return c.replyV2(object{"partitions": partitions})
}

// decodeOffsets reads a request that contains offsets. The result is nil if it has no list, not if the list is empty.
func (c *call) decodeOffsets() ([]partitionRequest, error) {
	var request struct {
		Offsets *items[partitionRequest] `json:"offsets"`
	}
	if err := c.decode(&request); err != nil || request.Offsets == nil {
		return nil, err
	}
	for _, o := range *request.Offsets {
		if o.Offset == nil {
			return nil, httpapi.Errorf(http.StatusUnprocessableEntity, "missing offset for partition %d of %.300q", o.Partition, o.Topic)
		}
	}
	return append([]partitionRequest{}, *request.Offsets...), nil
}

func (c *call) commitOffsets(s *consumer) error {
	named, err := c.decodeOffsets()
	if err != nil {
		return err
	}
	if s.reader == nil {
		return errNoPartitions
	}
	offsets := s.at.uncommitted()
	if named != nil {
		clear(offsets)
		for _, o := range named { // the client names the last record that it has processed
			offsets[o.name()] = admin.Commit{Offset: *o.Offset + 1, Metadata: o.Metadata}
		}
	}
	if err := s.commit(c.r.Context(), offsets); err != nil {
		return err
	}
	return c.replyV2([]int{})
}

var errNoPartitions = httpapi.NewError(codeIllegalState, "Illegal state: Consumer is not subscribed to any topics or assigned any partitions")

func (c *call) getCommitted(s *consumer) error {
	partitions, err := c.decodePartitions()
	if err != nil {
		return err
	}
	commits, err := c.brokers.Groups.Commits(c.r.Context(), s.key.group)
	if err != nil {
		return err
	}
	offsets := []object{}
	for _, p := range partitions {
		if one, ok := commits[p]; ok {
			offsets = append(offsets, object{"topic": p.Topic, "partition": p.Partition, "offset": one.Offset, "metadata": one.Metadata})
		}
	}
	return c.replyV2(object{"offsets": offsets})
}

func (c *call) seek(s *consumer) error {
	named, err := c.decodeOffsets()
	if err != nil {
		return err
	}
	to := map[admin.TopicPartition]int64{}
	for _, o := range named {
		if *o.Offset < 0 {
			return httpapi.Errorf(http.StatusUnprocessableEntity, "invalid offset %d: use 0 or more", *o.Offset)
		}
		to[o.name()] = *o.Offset
	}
	return c.seekTo(s, to)
}

func (c *call) seekTo(s *consumer, to map[admin.TopicPartition]int64) error {
	if s.reader == nil {
		return errNoPartitions
	}
	if err := s.seek(to); err != nil {
		return err
	}
	return c.noContent()
}

func (c *call) seekToBeginning(s *consumer) error { return c.seekToLimit(s, c.brokers.StartOffsets) }
func (c *call) seekToEnd(s *consumer) error       { return c.seekToLimit(s, c.brokers.EndOffsets) }

func (c *call) seekToLimit(s *consumer, list func(context.Context, ...string) (admin.Offsets, error)) error {
	partitions, err := c.decodePartitions()
	if err != nil {
		return err
	}
	topics := map[string]bool{}
	for _, p := range partitions {
		topics[p.Topic] = true
	}
	to := map[admin.TopicPartition]int64{}
	for topic := range topics { // any order
		offsets, err := list(c.r.Context(), topic)
		if err != nil {
			return err
		}
		for _, p := range partitions {
			if p.Topic != topic {
				continue
			}
			if to[p], err = offsets.Of(p.Topic, p.Partition); err != nil {
				return browse.PartitionError(p.Topic, p.Partition, err)
			}
		}
	}
	return c.seekTo(s, to)
}

const (
	// maxWait limits how long a request waits for records.
	maxWait = 20 * time.Second
	// maxResponse limits the total size of the keys and values in a response, in bytes. A response with a single record
	// may exceed the limit.
	maxResponse = 1 << 20
)

func (c *call) readRecords(s *consumer) error {
	contentType := "application/vnd.kafka." + s.options.format + ".v2+json"
	if !c.accepts(contentType) {
		return httpapi.NewError(codeOtherFormat, "The requested embedded data format does not match the deserializer for this consumer instance")
	}
	query := c.r.URL.Query()
	wait, maxBytes := s.options.wait, maxResponse
	if n, err := strconv.Atoi(query.Get("timeout")); err == nil && n > 0 {
		wait = min(wait, time.Duration(n)*time.Millisecond)
	}
	if n, err := strconv.Atoi(query.Get("max_bytes")); err == nil && n > 0 {
		maxBytes = min(maxBytes, n)
	}
	switch {
	case s.reader == nil:
		return errNoPartitions
	case s.at.check() != nil:
		return s.at.check()
	case !c.mayRead(s):
		return httpapi.NewError(40301, "you are not allowed to read these topics from this address")
	}
	ctx, cancel := context.WithCancel(c.r.Context())
	defer cancel()
	defer context.AfterFunc(c.gateway.closing, cancel)()
	s.saveProgress(ctx)
	records, err := s.read(ctx, maxBytes, wait)
	if c.gateway.closing.Err() != nil {
		return errStopping
	} else if err != nil {
		return err
	}
	if records, err = s.limitGaps(records); err != nil {
		return err
	}
	answer, records, err := s.encode(ctx, records)
	if err != nil {
		return err
	}
	for _, r := range records {
		if e, isGap := gapOf(r); isGap {
			c.w.Header().Add(NoticeHeader, string(noticeText(e)))
		}
	}
	c.w.Header().Set("Content-Type", contentType)
	if c.ticket != nil && len(records) > 0 {
		c.w.Header().Set(OfferHeader, "true")
	}
	at := s.at
	take := func() { at.advance(records) }
	switch delivered := c.deliver(http.StatusOK, answer); {
	case delivered && c.ticket != nil && len(records) > 0:
		c.ticket.take.Store(&take)
		s.offered = c.ticket
	case delivered:
		take()
	}
	return nil
}

// mayRead reports whether the client may read its consumer's topics. Permissions can depend on the client's address.
// The consumer keeps the permissions of the address from which it was created, but the client may now be connecting
// from a different address.
func (c *call) mayRead(s *consumer) bool {
	return c.Client == s.client || !slices.ContainsFunc(s.at.partitions(), func(p admin.TopicPartition) bool { return !c.gateway.MayRead(c.Client, p.Topic) })
}
