package streams

import "github.com/gregorhq/gregor/streams/internal/layout"

// rowFormat encodes the rows of a store: the timestamp, the value and, if the store keeps them, the headers (KIP-1271).
type rowFormat struct{ headers bool }

func (f rowFormat) row(time int64, value []byte, headers []Header) []byte {
	return f.timeless(layout.WithTimestamp(time, value), headers)
}

// timeless encodes a row without adding a timestamp, for example for a store whose keys contain the timestamp.
func (f rowFormat) timeless(row []byte, headers []Header) []byte {
	if !f.headers || row == nil {
		return row
	}
	return layout.WithHeaders(headers, row)
}

func (f rowFormat) parse(b []byte) (time int64, value []byte, headers []Header) {
	headers, b = f.parseTimeless(b)
	time, value = layout.ParseWithTimestamp(b)
	return time, value, headers
}

func (f rowFormat) parseTimeless(b []byte) (headers []Header, row []byte) {
	if !f.headers || b == nil {
		return nil, b
	}
	headers, row, err := layout.ParseWithHeaders(b)
	must(err)
	return headers, row
}

// headersOf returns the headers of the row b. It returns nil if b is nil.
func (f rowFormat) headersOf(b []byte) []Header {
	headers, _ := f.parseTimeless(b)
	return headers
}

// requireHeaders panics with a nodeError if the store does not keep headers.
func (f rowFormat) requireHeaders(store string) {
	if !f.headers {
		must(headersError(store))
	}
}

type headersError string

func (e headersError) Error() string {
	return "streams: store " + string(e) + " does not keep headers: create it with WithHeaders"
}
