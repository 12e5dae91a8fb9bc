package rows

import (
	"sync"

	"github.com/klauspost/compress/zstd"
	parquetzstd "github.com/parquet-go/parquet-go/compress/zstd"
)

// pageZstd compresses with a window of one page. An encoder's history takes twice its window, which is 8 MiB with the Parquet
// library's settings, and each file that is written at the same time needs an encoder.
type pageZstd struct {
	parquetzstd.Codec
	encoders sync.Pool
}

func (c *pageZstd) Encode(dst, src []byte) (_ []byte, err error) {
	encoder, _ := c.encoders.Get().(*zstd.Encoder)
	if encoder == nil {
		encoder, err = zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithWindowSize(defaultPageBytes),
			zstd.WithEncoderConcurrency(1), zstd.WithZeroFrames(true),
			zstd.WithEncoderCRC(false)) // the page has its own
		if err != nil {
			return nil, err
		}
	}
	defer c.encoders.Put(encoder)
	return encoder.EncodeAll(src, dst[:0]), nil
}
