package rowtest

import (
	"context"
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"github.com/twmb/franz-go/pkg/sr"
)

// Register registers a version's schema, if it has one, and returns the bytes that precede its values. Each schema gets
// a subject of its own, since the changes follow no rule of compatibility.
func Register(ctx context.Context, url string, f Format, v Version) (header []byte, err error) {
	if f == PlainJSON {
		return nil, nil
	}
	client, err := sr.NewClient(sr.URLs(url))
	if err != nil {
		return nil, err
	}
	s := sr.Schema{Schema: v.Schema}
	if err := s.Type.UnmarshalText([]byte(f)); err != nil {
		return nil, err
	}
	id, err := client.RegisterSchema(ctx, fmt.Sprint("generated-", crc32.ChecksumIEEE([]byte(v.Schema))), s, -1, -1)
	return binary.BigEndian.AppendUint32([]byte{0}, uint32(id)), err
}
