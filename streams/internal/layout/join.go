package layout

import "fmt"

// UnmatchedKey is the key of a record without a match. The two sides of a left or outer stream-stream join share one
// store for such records. In the layouts in this file, the number after each field is its size in bytes.
//
//	time, 8 | side, 1 (left is 1, right is 0) | key ...
func UnmatchedKey(time int64, left bool, key []byte) []byte {
	b := be.AppendUint64(make([]byte, 0, len(key)+9), uint64(time))
	if left {
		b = append(b, 1)
	} else {
		b = append(b, 0)
	}
	return append(b, key...)
}

// ParseUnmatchedKey decodes an [UnmatchedKey].
func ParseUnmatchedKey(b []byte) (time int64, left bool, key []byte, err error) {
	if len(b) < 9 {
		return 0, false, nil, errShort
	}
	return int64(be.Uint64(b)), b[8] == 1, b[9:], nil
}

// AppendUnmatched returns a copy of row with value appended. The row holds the values stored under an [UnmatchedKey],
// or is nil if there are none yet.
//
//	format, 1 (always 1) | count, 4 | (length, 4 | side, 1 | value ...) for each value
func AppendUnmatched(row []byte, left bool, value []byte) []byte {
	if row == nil {
		row = []byte{1, 0, 0, 0, 0}
	} else {
		row = append([]byte{}, row...)
	}
	be.PutUint32(row[1:], be.Uint32(row[1:])+1)
	row = be.AppendUint32(row, uint32(len(value)+1))
	if left {
		row = append(row, 1)
	} else {
		row = append(row, 0)
	}
	return append(row, value...)
}

// ParseUnmatched decodes the values of a row.
func ParseUnmatched(row []byte) (values [][]byte, err error) {
	r := reader{b: row}
	r.take(1)
	for n := r.int32(); n > 0 && r.err == nil; n-- {
		v := r.sized(nil)
		if r.err == nil && len(v) == 0 {
			return nil, errShort
		}
		if r.err == nil {
			values = append(values, v[1:])
		}
	}
	return values, r.err
}

// Instruction tells the right side of a foreign-key join how to handle a subscription.
type Instruction byte

// These are the instructions defined by Java's SubscriptionWrapper.
const (
	DeleteNoPropagate  Instruction = 0 // unsubscribe
	DeleteAndPropagate Instruction = 1 // unsubscribe and respond with null
	PropagateAlways    Instruction = 2 // subscribe and always respond, with null if there is no row
	PropagateIfPresent Instruction = 3 // subscribe, and respond if there is a row
)

// Hash is the Murmur3 hash of the left row that subscribed. Valid is false if the row was deleted.
type Hash struct {
	Sum   [2]uint64
	Valid bool
}

// Subscription is sent from the left side of a foreign-key join to the right side (SubscriptionWrapper, version 1).
type Subscription struct {
	Instruction Instruction
	Hash        Hash
	Primary     []byte // key of the left row
	Partition   int32  // partition of the left row
}

// Append encodes a subscription. In the header byte, bit 7 is set if the hash is omitted, and bits 0-6 hold the
// version, which is 1.
//
//	header, 1 | instruction, 1 | hash, 16 (if valid) | primary key ... | partition, 4
func (s *Subscription) Append(b []byte) []byte {
	b = appendHash(b, 1, s.Hash, byte(s.Instruction), true)
	b = append(b, s.Primary...)
	return be.AppendUint32(b, uint32(s.Partition))
}

// ParseSubscription decodes a subscription. Version 0 has no partition.
func ParseSubscription(b []byte) (s Subscription, err error) {
	if len(b) < 2 {
		return s, errShort
	}
	version := b[0] & 0x7F
	if version > 1 {
		return s, fmt.Errorf("layout: unknown version %d of a foreign-key subscription", version)
	}
	s.Instruction = Instruction(b[1])
	rest, hash, err := parseHash(b[0], b[2:])
	if err != nil {
		return s, err
	}
	s.Hash = hash
	if version == 1 {
		n := len(rest) - 4
		if n < 0 {
			return s, errShort
		}
		s.Partition = int32(be.Uint32(rest[n:]))
		rest = rest[:n]
	}
	s.Primary = rest
	return s, nil
}

// Response is sent from the right side of a foreign-key join to the left side (SubscriptionResponseWrapper, version 0).
type Response struct {
	Hash  Hash
	Value []byte // the right row, or nil
}

// Append encodes a response. In the header byte, bit 7 is set if the hash is omitted, and bits 0-6 hold the version,
// which is 0.
//
//	header, 1 | hash, 16 (if valid) | value ... (if there is a row)
func (r *Response) Append(b []byte) []byte {
	b = appendHash(b, 0, r.Hash, 0, false)
	return append(b, r.Value...)
}

// ParseResponse decodes a response. An empty value becomes nil, because the format does not distinguish between an
// empty value and a missing one.
func ParseResponse(b []byte) (r Response, err error) {
	if len(b) < 1 {
		return r, errShort
	}
	if v := b[0] & 0x7F; v != 0 {
		return r, fmt.Errorf("layout: unknown version %d of a foreign-key response", v)
	}
	rest, hash, err := parseHash(b[0], b[1:])
	if err != nil {
		return r, err
	}
	r.Hash = hash
	if len(rest) > 0 {
		r.Value = rest
	}
	return r, nil
}

func appendHash(b []byte, version byte, h Hash, instruction byte, hasInstruction bool) []byte {
	if !h.Valid {
		version |= 0x80
	}
	b = append(b, version)
	if hasInstruction {
		b = append(b, instruction)
	}
	if h.Valid {
		b = be.AppendUint64(b, h.Sum[0])
		b = be.AppendUint64(b, h.Sum[1])
	}
	return b
}

func parseHash(first byte, b []byte) (rest []byte, h Hash, err error) {
	if first&0x80 != 0 {
		return b, h, nil
	}
	if len(b) < 16 {
		return nil, h, errShort
	}
	return b[16:], Hash{Sum: [2]uint64{be.Uint64(b), be.Uint64(b[8:])}, Valid: true}, nil
}

// CombinedKey is the key of a subscription in its store. All subscriptions to the same right row share a prefix.
//
//	length of foreign key, 4 | foreign key ... | primary key ...
func CombinedKey(foreign, primary []byte) []byte {
	return append(CombinedPrefix(foreign), primary...)
}

// CombinedPrefix is the prefix of all subscriptions to one right row.
func CombinedPrefix(foreign []byte) []byte {
	b := be.AppendUint32(make([]byte, 0, len(foreign)+16), uint32(len(foreign)))
	return append(b, foreign...)
}
