package buckets

import (
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/security/awskeys"
)

type s3 struct {
	client         *minio.Core
	keys           *awskeys.Keys
	bucket, prefix string
	encryption     encrypt.ServerSide // may be nil
	unsorted       atomic.Bool        // the store lists names in no order, as directory buckets do
}

func openS3(name, prefix string, options url.Values, transport http.RoundTripper) (bucket.Store, error) {
	endpoint, region, err := s3Endpoint(options)
	if err != nil {
		return nil, err
	}
	s := &s3{keys: awskeys.Find(endpoint.Hostname()), bucket: name, prefix: prefix}
	s.unsorted.Store(s3utils.IsS3ExpressBucket(name))
	if s.encryption, err = serverSideEncryption(options.Get("sse"), options.Get("sse-kms-key")); err != nil {
		return nil, err
	}
	s.client, err = newS3Client(endpoint, name,
		minio.Options{Secure: endpoint.Scheme == "https", MaxRetries: 1, Transport: transport, Region: region, Creds: s.keys.Credentials})
	return s, err
}

func serverSideEncryption(method, key string) (encrypt.ServerSide, error) {
	switch {
	case method == "aws:kms" || method == "" && key != "":
		return encrypt.NewSSEKMS(key, nil)
	case method == "AES256" && key == "":
		return encrypt.NewSSE(), nil
	case method == "":
		return nil, nil
	}
	return nil, fmt.Errorf("the bucket URL has sse=%s: use sse=AES256, or sse=aws:kms with an optional sse-kms-key", method)
}

func (s *s3) explain(err error) error {
	response := minio.ToErrorResponse(err)
	switch response.Code {
	case "":
		if err != nil && strings.Contains(err.Error(), "Connection closed by foreign host") { // the library's words for io.EOF
			return passing{err}
		}
		return markNetwork(err)
	case "NoSuchKey":
		return bucket.ErrMissing
	case "NoSuchBucket":
		return fmt.Errorf("the bucket %s does not exist: create it", s.bucket)
	case "BadDigest", "InvalidDigest":
		return passing{fmt.Errorf("%w: %w", errChecksum, err)}
	case "RequestTimeout", "InternalError", "SlowDown": // not always with a status that says so
		return passing{err}
	case "AccessDenied", "InvalidAccessKeyId", "SignatureDoesNotMatch":
		if cause := s.keys.RoleError(); cause != nil {
			return fmt.Errorf("%w (the request was not signed: AWS_ACCESS_KEY_ID is not set, and the role is not available: %v)", err, cause)
		}
		return fmt.Errorf("%w (check AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY or the role, and their permissions)", err)
	}
	return markStatus(response.StatusCode, err)
}

// Put sends Content-MD5, which all stores know, except that directory buckets take only newer checksums.
func (s *s3) Put(name string, size int64, body io.Reader) error {
	hash, takesMD5 := md5.New(), !s3utils.IsS3ExpressBucket(s.bucket)
	if !takesMD5 {
		hash = crc32.New(crc32.MakeTable(crc32.Castagnoli))
	}
	err := upload(size, body, hash, func(body io.Reader, sum []byte) error {
		options := minio.PutObjectOptions{DisableContentSha256: true, ServerSideEncryption: s.encryption}
		digest := base64.StdEncoding.EncodeToString(sum)
		if !takesMD5 {
			options.UserMetadata = map[string]string{minio.ChecksumCRC32C.Key(): digest}
			digest = ""
		}
		_, err := s.client.PutObject(context.Background(), s.bucket, s.prefix+name, body, size, digest, "", options)
		return s.explain(err)
	})
	if response, _ := errors.AsType[minio.ErrorResponse](err); response.Code == "AccessDenied" && s.encryption == nil {
		return fmt.Errorf("%w; if a policy demands encryption, add sse=AES256 or sse=aws:kms to the URL", err)
	}
	return err
}

func (s *s3) Get(name string, offset, length int64) (body io.ReadCloser, err error) {
	var options minio.GetObjectOptions
	if length != bucket.Whole {
		options.Set("Range", byteRange(offset, length))
	}
	err = repeat(func() (err error) {
		body, _, _, err = s.client.GetObject(context.Background(), s.bucket, s.prefix+name, options)
		if minio.ToErrorResponse(err).StatusCode == http.StatusRequestedRangeNotSatisfiable {
			body, err = http.NoBody, nil
		}
		return s.explain(err)
	})
	return download{body}, err
}

// List returns a single page if the store does not sort. Otherwise, next has the last name, by which the next page is checked.
func (s *s3) List(dir, page string) (names []string, next string, err error) {
	last, token, _ := strings.Cut(page, "\x00")
	if names, token, err = s.listPage(dir, token); err != nil {
		return nil, "", err
	}
	inOrder := slices.IsSorted(names) && (len(names) == 0 || names[0] > last)
	if !inOrder {
		s.unsorted.Store(true)
	}
	switch {
	case page != "" && !inOrder:
		return nil, "", errors.New("the store does not list names in order; the next listing sorts them")
	case page == "" && s.unsorted.Load():
		return s.listRest(dir, names, token)
	case token == "":
		return names, "", nil
	case len(names) > 0:
		last = names[len(names)-1]
	}
	return names, last + "\x00" + token, nil
}

func (s *s3) listRest(dir string, names []string, token string) (_ []string, _ string, err error) {
	for token != "" && err == nil {
		var more []string
		more, token, err = s.listPage(dir, token)
		names = append(names, more...)
	}
	slices.Sort(names)
	return names, "", err
}

func (s *s3) listPage(dir, token string) (names []string, next string, err error) {
	var result minio.ListBucketV2Result
	err = repeat(func() (err error) {
		result, err = s.client.ListObjectsV2(s.bucket, s.prefix+dir, "", token, "", 0)
		return s.explain(err)
	})
	for _, o := range result.Contents {
		if !strings.HasSuffix(o.Key, "/") {
			names = append(names, strings.TrimPrefix(o.Key, s.prefix))
		}
	}
	if result.IsTruncated {
		next = result.NextContinuationToken
	}
	return names, next, err
}

func (s *s3) Delete(name string) error {
	return unlessMissing(repeat(func() error {
		return s.explain(s.client.RemoveObject(context.Background(), s.bucket, s.prefix+name, minio.RemoveObjectOptions{}))
	}))
}

func (s *s3) Copy(from, to string) error {
	return repeat(func() error {
		target := minio.CopyDestOptions{Bucket: s.bucket, Object: s.prefix + to, Encryption: s.encryption}
		_, err := s.client.Client.CopyObject(context.Background(), target, minio.CopySrcOptions{Bucket: s.bucket, Object: s.prefix + from})
		return s.explain(err)
	})
}

func unlessMissing(err error) error {
	if err == bucket.ErrMissing {
		return nil
	}
	return err
}
