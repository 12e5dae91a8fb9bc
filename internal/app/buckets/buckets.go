// Package buckets opens the stores that a bucket's URL can name: S3 and compatible ones, Azure Blob Storage, and
// directories. Keys come from the environment, so a URL is safe to show.
package buckets

import (
	"cmp"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/base/textfile"
)

var knownOptions = map[string][]string{"s3": {"endpoint", "region", "sse", "sse-kms-key"}, "azblob": {"endpoint", "auth"}}

// Open returns the store for a URL. It sends no request.
func Open(text string) (bucket.Store, error) {
	u, err := url.Parse(strings.TrimSpace(text))
	if err != nil || u.User != nil || u.Fragment != "" {
		return nil, errors.New("invalid bucket URL: use s3://BUCKET/PREFIX, azblob://CONTAINER/PREFIX or file:///DIRECTORY, with keys in the environment")
	}
	options, known := u.Query(), knownOptions[u.Scheme]
	for name := range options {
		if !slices.Contains(known, name) {
			return nil, fmt.Errorf("the bucket URL has the unknown option %q; known options: %s", name, cmp.Or(strings.Join(known, ", "), "none"))
		}
	}
	prefix := strings.TrimPrefix(strings.Trim(u.Path, "/")+"/", "/")
	switch {
	case u.Scheme == "file" && u.Host == "" && path.IsAbs(u.Path):
		return &mount{dir: directory(path.Clean(u.Path)), timeout: stallTimeout}, nil
	case u.Scheme == "s3" && u.Host != "":
		return openS3(u.Host, prefix, options, newTransport())
	case u.Scheme == "azblob" && u.Host != "":
		return openAzure(u.Host, prefix, options)
	}
	return nil, fmt.Errorf("invalid bucket URL %q: use s3://BUCKET/PREFIX, azblob://CONTAINER/PREFIX or file:///DIRECTORY", text)
}

// ReadKey reads a file with 32 bytes in hexadecimal or Base64. It returns nil if the name is empty.
func ReadKey(name string) (*bucket.Key, error) {
	if name == "" {
		return nil, nil
	}
	return textfile.Read(name, func(data []byte) (*bucket.Key, error) {
		text, _ := textfile.Decode(data) // anything but text gets the error below
		for _, decode := range []func(string) ([]byte, error){hex.DecodeString, base64.StdEncoding.DecodeString} {
			if key, err := decode(strings.TrimSpace(text)); err == nil && len(key) == len(bucket.Key{}) {
				return (*bucket.Key)(key), nil
			}
		}
		return nil, errors.New("a bucket's key is 32 bytes in hexadecimal or Base64: make one with \"openssl rand -hex 32\"")
	})
}
