package pki

import (
	"bytes"
	"encoding/binary"
	"io"
	"math/rand/v2"
	"testing"
)

// choppy returns its bytes in pieces of random sizes.
type choppy struct {
	bytes.Buffer
	random *rand.Rand
}

func (c *choppy) Read(data []byte) (int, error) {
	return c.Buffer.Read(data[:min(len(data), 1+c.random.IntN(1<<c.random.IntN(17)))])
}

func TestReadsEndWithLargeRecords(t *testing.T) {
	for seed := range uint64(200) {
		source := &choppy{random: rand.New(rand.NewPCG(seed, 0))}
		var ends []int
		for range 30 {
			size := source.random.IntN(1 << source.random.IntN(15))
			source.Write(binary.BigEndian.AppendUint16([]byte{23, 3, 3}, uint16(size)))
			for range size {
				source.WriteByte(byte(source.random.Uint32()))
			}
			ends = append(ends, source.Len())
		}
		want := bytes.Clone(source.Bytes())

		var r recordReader
		var got []byte
		buffer := make([]byte, 40<<10)
		for {
			n, err := r.read(source, buffer[:1+source.random.IntN(1<<source.random.IntN(16))])
			if err == io.EOF {
				break
			}
			from := len(got)
			got = append(got, buffer[:n]...)
			for _, end := range ends {
				if n == 0 || n > blindReadSize && from < end && end < len(got) {
					t.Fatalf("seed %d: a read of %d bytes from %d, with a record that ends at %d", seed, n, from, end)
				}
			}
		}
		if !bytes.Equal(got, want) {
			t.Fatalf("seed %d: got %d bytes that differ from the %d that were sent", seed, len(got), len(want))
		}
	}
}
