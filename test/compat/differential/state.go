package main

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"reflect"
	"regexp"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/record"
)

// state contains the values, such as ids and epochs, that one of the systems under test has returned during a sequence
// of requests. Requests contain symbols in place of such values; see request.go.
type state struct {
	prefix      string
	base        int64 // the timestamp of the oldest record
	topicIDs    map[int][16]byte
	topicNames  map[[16]byte]string // includes deleted topics
	members     map[string]string   // member ids by symbol
	generations map[int]int32       // latest generation of each group
	producers   map[int]producer
	sessions    map[int]session
}

type producer struct {
	id    int64
	epoch int16
}

type session struct{ id, epoch int32 }

func newState(prefix string, base int64) *state {
	return &state{prefix, base, map[int][16]byte{}, map[[16]byte]string{}, map[string]string{}, map[int]int32{}, map[int]producer{}, map[int]session{}}
}

// resolve returns a copy of the request with its symbols replaced by actual values.
func (s *state) resolve(r kmsg.Request) kmsg.Request {
	resolved := reflect.New(reflect.TypeOf(r).Elem())
	resolved.Elem().Set(s.value("", reflect.ValueOf(r).Elem()))
	return resolved.Interface().(kmsg.Request)
}

func (s *state) value(name string, v reflect.Value) reflect.Value {
	out := reflect.New(v.Type()).Elem()
	out.Set(v)
	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			if f := v.Type().Field(i); f.Name != "UnknownTags" {
				out.Field(i).Set(s.value(f.Name, v.Field(i)))
			}
		}
	case reflect.Pointer:
		if !v.IsNil() {
			out.Set(reflect.New(v.Type().Elem()))
			out.Elem().Set(s.value(name, v.Elem()))
		}
	case reflect.Slice:
		if v.IsNil() {
			return out
		}
		out.Set(reflect.MakeSlice(v.Type(), v.Len(), v.Len()))
		if v.Type().Elem().Kind() == reflect.Uint8 {
			reflect.Copy(out, v)
			if name == "Records" {
				s.resolveBatch(out.Bytes())
			}
			return out
		}
		for i := range v.Len() {
			out.Index(i).Set(s.value(name, v.Index(i)))
		}
	case reflect.Array:
		if id := v.Interface().([16]byte); id[0] == idSymbol && id[15] == idSymbol {
			out.Set(reflect.ValueOf(s.topicIDs[int(id[1])]))
		}
	case reflect.String:
		text := v.String()
		if rest, ok := strings.CutPrefix(text, "~"); ok {
			out.SetString(s.prefix + rest)
		} else if strings.HasPrefix(text, "@") {
			out.SetString(s.members[text])
		}
	case reflect.Int16, reflect.Int32, reflect.Int64:
		if k := symbol - v.Int(); k >= 0 && k < 10 {
			out.SetInt(s.number(name, int(k)))
		}
	}
	return out
}

func (s *state) number(name string, k int) int64 {
	switch name {
	case "Generation":
		return int64(s.generations[k])
	case "ProducerID":
		return s.producers[k].id
	case "ProducerEpoch":
		return int64(s.producers[k].epoch)
	case "SessionID":
		return int64(s.sessions[k].id)
	case "SessionEpoch":
		return int64(s.sessions[k].epoch)
	}
	return int64(symbol - k)
}

func (s *state) resolveBatch(b []byte) {
	const epochAt, idAt = 51, 43
	if len(b) < record.HeaderSize {
		return
	}
	k := symbol - int64(binary.BigEndian.Uint64(b[idAt:]))
	if k < 0 || k >= 10 {
		return
	}
	valid := record.Batch(b).ComputeCRC() == record.Batch(b).CRC()
	p := s.producers[int(k)]
	binary.BigEndian.PutUint64(b[idAt:], uint64(p.id))
	binary.BigEndian.PutUint16(b[epochAt:], uint16(p.epoch))
	if valid {
		record.Batch(b).UpdateCRC()
	}
}

// learn remembers the values that the system chose in its response. slot is the index under which it stores a new
// producer or session.
func (s *state) learn(slot int, request kmsg.Request, response kmsg.Response) {
	switch r := response.(type) {
	case *kmsg.JoinGroupResponse:
		q := request.(*kmsg.JoinGroupRequest)
		if strings.HasPrefix(q.MemberID, "@") && r.MemberID != "" {
			s.members[q.MemberID] = r.MemberID
		}
		if r.ErrorCode == 0 && strings.HasPrefix(q.Group, "~g") {
			s.generations[int(q.Group[2]-'0')] = r.Generation
		}
	case *kmsg.ConsumerGroupHeartbeatResponse:
		if name := request.(*kmsg.ConsumerGroupHeartbeatRequest).MemberID; r.MemberID != nil && (name == "" || strings.HasPrefix(name, "@")) {
			s.members[cmp.Or(name, "@new")] = *r.MemberID
		}
	case *kmsg.InitProducerIDResponse:
		if r.ErrorCode == 0 {
			s.producers[slot] = producer{r.ProducerID, r.ProducerEpoch}
		}
	case *kmsg.FetchResponse:
		q := request.(*kmsg.FetchRequest)
		k := int(symbol - q.SessionID)
		switch {
		case r.ErrorCode != 0 || len(q.Topics) == 0 || len(q.Topics[0].Partitions) == 0:
			// Gregor opens a session only for a request with partitions.
		case k >= 0 && k < 10 && q.SessionEpoch != 0 && q.SessionEpoch != -1:
			s.sessions[k] = session{s.sessions[k].id, s.sessions[k].epoch + 1}
		case r.SessionID != 0:
			s.sessions[slot] = session{r.SessionID, 1}
		}
	case *kmsg.MetadataResponse: // the request is part of the sequence, or was sent by s.settled
		for _, t := range r.Topics {
			if t.Topic == nil || t.ErrorCode != 0 || t.TopicID == [16]byte{} {
				continue
			}
			if name, ok := strings.CutPrefix(*t.Topic, s.prefix+"t"); ok && len(name) == 1 {
				s.topicIDs[int(name[0]-'0')] = t.TopicID
				s.topicNames[t.TopicID] = "id of ~t" + name
			}
		}
	}
}

var (
	foreignName = regexp.MustCompile(`^d[0-9]+-`)
	uuid        = regexp.MustCompile(`[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}`)
)

// text returns the text with symbols in place of the values that the system chose.
func (s *state) text(text string) string {
	for name, id := range s.members {
		if id != "" {
			text = strings.ReplaceAll(text, id, name)
		}
	}
	text = strings.ReplaceAll(text, strings.Repeat("x", 260), "xxx")
	return strings.ReplaceAll(uuid.ReplaceAllString(text, "UUID"), s.prefix, "~")
}

func (s *state) topicName(id [16]byte) string {
	if name := s.topicNames[id]; name != "" {
		return name
	}
	if id == [16]byte{} || id == [16]byte{1, 2, 3} || id == [16]byte{15: 1} {
		return fmt.Sprintf("%x", id)
	}
	return "unknown id"
}

func (s *state) producerName(id int64) string {
	for k, p := range s.producers {
		if p.id == id {
			return fmt.Sprint("producer ", k)
		}
	}
	if id <= 0 {
		return fmt.Sprint(id)
	}
	return "new producer"
}
