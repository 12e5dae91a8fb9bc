package mysql

import (
	"bytes"
	"encoding/binary"
	"io"

	"github.com/go-mysql-org/go-mysql/replication"
	"github.com/klauspost/compress/zstd"
)

// payload reads the events of a transaction that MySQL compressed (binlog_transaction_compression). It decompresses
// them one at a time, because a transaction may not fit in memory.
type payload struct {
	decoder  *zstd.Decoder
	checksum int // the checksum size that the parser expects; events in the payload have no checksum
}

// newPayload returns a reader for the events in a TRANSACTION_PAYLOAD_EVENT. The compressed data comes after a list of
// fields. Each field begins with its type and length, and type 0 ends the list.
func newPayload(event []byte, checksum int) (*payload, error) {
	data := event[replication.EventHeaderSize : len(event)-checksum]
	for len(data) > 1 && data[0] != replication.OTW_PAYLOAD_HEADER_END_MARK {
		data = data[min(2+int(data[1]), len(data)):]
	}
	decoder, err := zstd.NewReader(bytes.NewReader(data[min(1, len(data)):]), zstd.WithDecoderConcurrency(1))
	return &payload{decoder, checksum}, err
}

// next returns the next event, or io.EOF after the last one.
func (p *payload) next() ([]byte, error) {
	event := make([]byte, replication.EventHeaderSize)
	if _, err := io.ReadFull(p.decoder, event); err != nil {
		return nil, err
	}
	size := int64(binary.LittleEndian.Uint32(event[9:]))
	rest, err := io.ReadAll(io.LimitReader(p.decoder, size-replication.EventHeaderSize))
	binary.LittleEndian.PutUint32(event[9:], uint32(int(size)+p.checksum))
	return append(append(event, rest...), make([]byte, p.checksum)...), err // the parser does not verify the checksum
}

func (p *payload) close() { p.decoder.Close() }
