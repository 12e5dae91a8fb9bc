package record

import "encoding/binary"

// normalize returns a copy of a producer's records in which the offset deltas are 0, 1, 2, …, null has the length -1,
// and no integer is padded. It returns nil if a record's fields do not add up to its length.
func normalize(payload []byte) []byte {
	out := make([]byte, 0, len(payload))
	var n normalizer
	for delta := int64(0); len(payload) > 0; delta++ {
		length, at := varlong(payload, 0)
		if at < 0 || length < minBody || length > int64(len(payload)-at) {
			return nil
		}
		end := at + int(length)
		if !n.copyRecord(payload[at:end], delta) {
			return nil
		}
		out = binary.AppendVarint(out, int64(len(n.out)))
		out = append(out, n.out...)
		payload = payload[end:]
	}
	return out
}

// normalizer copies the fields of one record.
type normalizer struct {
	in, out []byte
	failed  bool
}

func (n *normalizer) copyRecord(body []byte, offsetDelta int64) bool {
	n.in = body[1:]
	n.out = append(n.out[:0], 0) // the attributes
	n.write(n.read())            // the timestamp delta
	n.read()
	n.write(offsetDelta)
	n.copyNullable() // the key
	n.copyNullable() // the value
	headers := n.read()
	n.write(headers)
	for ; headers > 0 && !n.failed; headers-- {
		n.copyNullable()
		n.copyNullable()
	}
	return !n.failed && len(n.in) == 0
}

func (n *normalizer) read() int64 {
	v, next := varlong(n.in, 0)
	if next < 0 {
		n.failed = true
		return 0
	}
	n.in = n.in[next:]
	return v
}

func (n *normalizer) write(v int64) { n.out = binary.AppendVarint(n.out, v) }

func (n *normalizer) copyNullable() {
	switch length := n.read(); {
	case length < 0: // Java takes any negative length for null
		n.write(-1)
	case length > int64(len(n.in)):
		n.failed = true
	default:
		n.write(length)
		n.out = append(n.out, n.in[:length]...)
		n.in = n.in[length:]
	}
}

// skipRecords returns what follows the first count records of a payload, which must be well formed.
func skipRecords(payload []byte, count int32) []byte {
	var f fields
	for range count {
		payload, _ = f.parse(payload)
	}
	return payload
}
