//go:build integration

package operations

import (
	"bytes"
	endian "encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"io/fs"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/buckets/buckettest"
	"github.com/gregorhq/gregor/internal/broker/storage/journal/journaltest"
)

// findings has the matches of a search, by the name of their file or object.
type findings map[string][]string

func (f findings) names() []string { return slices.Sorted(maps.Keys(f)) }

// search adds the matches in data, and in each compressed batch at any position of it. It knows none of Gregor's formats,
// so it also finds batches that no reader would reach, as in the stale part of a journal.
// It does not see the free blocks of a file system, or the S3 server's own files.
func (f findings) search(name string, data []byte, pattern *regexp.Regexp) {
	for _, match := range pattern.FindAll(data, -1) {
		f[name] = append(f[name], string(match))
	}
	const length, epoch, magic, checksum, attributes, records = 8, 12, 16, 17, 21, 61 // positions in a batch
	for ; len(data) > records; data = data[1:] {
		skip := bytes.IndexByte(data[magic:len(data)-records+magic], 2)
		if skip < 0 {
			return
		}
		data = data[skip:]
		end, codec := epoch+int(endian.BigEndian.Uint32(data[length:])), kgo.CompressionCodecType(data[attributes+1]&7)
		if codec == kgo.CodecNone || data[attributes] != 0 || end <= records || end > min(len(data), 1<<20) ||
			crc32.Checksum(data[attributes:end], crc32.MakeTable(crc32.Castagnoli)) != endian.BigEndian.Uint32(data[checksum:]) {
			continue
		}
		plain, err := decompressor.Decompress(data[records:end], codec)
		if f.search(name, plain, pattern); err != nil {
			f[name] = append(f[name], "an unreadable batch")
		}
	}
}

var decompressor = kgo.DefaultDecompressor()

// searchDisks searches every file of the nodes' data directories, the compressed records of their journals, and their output.
func searchDisks(c *cluster, pattern *regexp.Regexp, nodes ...*node) findings {
	found := findings{}
	for _, n := range nodes {
		if n.Process != nil {
			found.search("the output of "+n.Address, []byte(n.Process.Log()), pattern)
		}
		c.Eventually("no file is renamed or removed during the search", func() bool {
			err := filepath.WalkDir(n.Dir, func(name string, entry fs.DirEntry, err error) error {
				if err != nil || !entry.Type().IsRegular() {
					return err
				}
				data, err := os.ReadFile(name)
				found.search(strings.TrimPrefix(name, c.Home), data, pattern)
				found.search(strings.TrimPrefix(name, c.Home), journaltest.Decompress(data), pattern)
				return err
			})
			if !errors.Is(err, fs.ErrNotExist) {
				c.Check(err)
			}
			return err == nil
		})
	}
	return found
}

// searchBucket searches every object of an S3 server. Names are relative to the prefix in its URL.
func searchBucket(c *cluster, pattern *regexp.Regexp, store *buckettest.Server) findings {
	u, err := url.Parse(store.Direct)
	c.Check(err)
	keys := strings.Join(buckettest.Environment, " ")
	client, err := minio.New(strings.TrimPrefix(u.Query().Get("endpoint"), "http://"), &minio.Options{Region: u.Query().Get("region"),
		Creds: credentials.NewStaticV4(c.Find(keys, `AWS_ACCESS_KEY_ID=(\S+)`), c.Find(keys, `AWS_SECRET_ACCESS_KEY=(\S+)`), "")})
	c.Check(err)
	found := findings{}
	for listed := range client.ListObjects(c.Context(), u.Host, minio.ListObjectsOptions{Recursive: true}) {
		c.Check(listed.Err)
		c.Eventually(listed.Key+" is read or deleted", func() bool {
			object, err := client.GetObject(c.Context(), u.Host, listed.Key, minio.GetObjectOptions{})
			c.Check(err)
			defer object.Close()
			data, err := io.ReadAll(object)
			found.search(strings.TrimPrefix("/"+listed.Key, u.Path+"/"), data, pattern)
			return err == nil || minio.ToErrorResponse(err).Code == "NoSuchKey"
		})
	}
	return found
}

func expectNothing(c *cluster, when string, found findings) {
	c.Helper()
	for _, name := range found.names() {
		c.Errorf("%s, %s has %d matches, such as %s", when, name, len(found[name]), found[name][0])
	}
}

// awaitNothing repeats a search until it finds nothing.
func awaitNothing(c *cluster, what string, search func() findings) {
	c.Helper()
	var found findings
	defer func() { expectNothing(c, "in the end", found) }()
	c.Eventually(what, func() bool {
		found = search()
		return len(found) == 0
	})
}
