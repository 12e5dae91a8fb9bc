package record

import "errors"

var (
	// ErrShort means that the data ends within a batch, for example because a read was truncated at a byte limit.
	ErrShort = errors.New("record: incomplete batch")
	// ErrCorrupt means that the data is not a v2 batch.
	ErrCorrupt = errors.New("record: invalid batch")
)

// Next returns the first batch in data. It checks only the batch's length and format version. It returns ErrShort if
// the batch is incomplete or data is empty.
func Next(data []byte) (b Batch, rest []byte, err error) {
	if len(data) < HeaderSize {
		return nil, data, ErrShort
	}
	size := Batch(data).Size()
	switch {
	case size < HeaderSize || Batch(data).Magic() != Magic:
		return nil, data, ErrCorrupt
	case size > int64(len(data)):
		return nil, data, ErrShort
	}
	return Batch(data[:size:size]), data[size:], nil
}

// Split calls visit for each batch in data. It returns the first error from visit, ErrCorrupt if the data is invalid,
// or ErrShort if the last batch is incomplete.
func Split(data []byte, visit func(Batch) error) error {
	for len(data) > 0 {
		b, rest, err := Next(data)
		if err != nil {
			return err
		}
		if err := visit(b); err != nil {
			return err
		}
		data = rest
	}
	return nil
}

// TrimPadding removes the bytes after the first batch in data if they are too few to give the length of another batch.
// Kafka ignores such bytes in a produce request.
func TrimPadding(data []byte) []byte {
	if b, rest, err := Next(data); err == nil && len(rest) < LengthOverhead {
		return b
	}
	return data
}
