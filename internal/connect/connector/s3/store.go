package s3

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/encrypt"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/transient"
	"github.com/gregorhq/gregor/internal/security/awskeys"
)

// S3 limits.
const (
	minPart  = 5 << 20 // the minimum part size; the last part of a file can be smaller
	maxParts = 9000    // S3 allows 10,000, but a file grows a little when it is closed
	maxName  = 1024
)

// discardTimeout limits how long a task that has lost partitions waits for the store to delete its incomplete uploads.
const discardTimeout = 5 * time.Second

// store accesses the files in a bucket.
type store struct {
	client   *minio.Core
	bucket   string
	partSize int
	create   minio.PutObjectOptions // for the requests that create a file
}

func newStore(h host.Host, config connect.Config) (*store, error) {
	address := &url.URL{Scheme: "https", Host: "s3.amazonaws.com"}
	if config["store.url"] != "" {
		var err error
		if address, err = url.Parse(config["store.url"]); err != nil {
			return nil, err
		}
	}
	options := &minio.Options{
		Secure: address.Scheme == "https", Region: config["s3.region"], MaxRetries: config.Int("s3.part.retries") + 1,
		Creds: awskeys.For(address.Hostname()),
	}
	if id := config["aws.access.key.id"]; id != "" {
		options.Creds = credentials.NewStaticV4(id, config["aws.secret.access.key"], "")
	}
	if config["s3.path.style.access.enabled"] != "" {
		options.BucketLookup = minio.BucketLookupDNS
		if config.Bool("s3.path.style.access.enabled") {
			options.BucketLookup = minio.BucketLookupPath
		}
	}
	transport, err := minio.DefaultTransport(options.Secure)
	if err != nil {
		return nil, err
	}
	options.Transport = transient.NewTransport(h, transport, h.Silence()*5/3) // a store can be slow to complete a file
	client, err := minio.NewCore(address.Host, options)
	if err != nil {
		return nil, err
	}
	client.SetAppInfo("gregor-connect", "1")
	s := &store{client: client, bucket: config["s3.bucket.name"], partSize: config.Int("s3.part.size")}
	if acl := config["s3.acl.canned"]; acl != "" {
		s.create.UserMetadata = map[string]string{"x-amz-acl": acl}
	}
	switch key := config["s3.sse.kms.key.id"]; {
	case key != "" || config["s3.ssea.name"] == "aws:kms":
		s.create.ServerSideEncryption, err = encrypt.NewSSEKMS(key, nil)
	case config["s3.ssea.name"] == "AES256":
		s.create.ServerSideEncryption = encrypt.NewSSE()
	}
	return s, err
}

// check verifies that the connector can log in and that the bucket exists. It also succeeds if the access key only
// allows writing.
func (s *store) check(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// If the bucket is empty, found is the zero value.
	found := <-s.client.Client.ListObjects(ctx, s.bucket, minio.ListObjectsOptions{MaxKeys: 1})
	if minio.ToErrorResponse(found.Err).Code == "AccessDenied" {
		return nil
	}
	return s.explain(found.Err)
}

// temporaryCodes are the errors that can go away by themselves, although their status blames the request: the
// connection stalled or damaged the data, the login or the clock is about to be renewed, or the store is busy.
var temporaryCodes = []string{
	"RequestTimeout", "RequestError", "IncompleteBody", "BadDigest", "XAmzContentSHA256Mismatch",
	"ExpiredToken", "ExpiredTokenException", "TokenRefreshRequired", "RequestTimeTooSkewed",
	"Throttling", "ThrottlingException", "KMS.ThrottlingException", "RequestLimitExceeded", "RequestThrottled", "SlowDown", "SlowDownRead", "SlowDownWrite",
}

// explain returns a *connect.RetryError if the problem can go away by itself, and otherwise an error that the user has
// to resolve.
func (s *store) explain(err error) error {
	if err == nil {
		return nil
	}
	switch response := minio.ToErrorResponse(err); {
	case slices.Contains(temporaryCodes, response.Code):
	case response.StatusCode == http.StatusMovedPermanently:
		return fmt.Errorf("the bucket %s is at another address: %w; correct s3.region or store.url", s.bucket, err)
	case response.StatusCode == http.StatusNotImplemented:
		return fmt.Errorf("the store does not support a request for bucket %s: %w", s.bucket, err)
	case response.Code == "NoSuchBucket":
		return fmt.Errorf("the bucket %s does not exist; create it, or correct s3.bucket.name", s.bucket)
	case slices.Contains([]string{"InvalidAccessKeyId", "SignatureDoesNotMatch"}, response.Code):
		return fmt.Errorf("the store rejected the access key: %w; correct aws.access.key.id and aws.secret.access.key", err)
	case response.Code == "AccessDenied":
		return fmt.Errorf("the access key does not allow this operation on bucket %s: %w", s.bucket, err)
	case response.Code == "NoSuchKey" || response.StatusCode == http.StatusPreconditionFailed:
		return &connect.RetryError{Err: fmt.Errorf("a file in bucket %s was removed or replaced: %w", s.bucket, err)}
	case response.StatusCode >= 400 && response.StatusCode < 500 && !slices.Contains([]int{http.StatusRequestTimeout, http.StatusConflict, http.StatusTooManyRequests}, response.StatusCode):
		return fmt.Errorf("access bucket %s: %w", s.bucket, err)
	}
	return &connect.RetryError{Err: fmt.Errorf("access bucket %s: %w", s.bucket, err)}
}

// object is a file in the store. Other programs see it only when it is complete.
type object struct {
	store  *store
	name   string
	buffer bytes.Buffer // data that has not been uploaded yet
	size   int          // of the whole file so far
	upload string       // the multipart upload ID, or ""
	parts  []minio.CompletePart
	done   bool

	origin  origin
	onlyNew bool // the store must refuse the file if its name is taken
}

func (o *object) Write(b []byte) (int, error) {
	o.size += len(b)
	return o.buffer.Write(b)
}

// uploadPart uploads what is in the buffer.
func (o *object) uploadPart(ctx context.Context) error {
	s := o.store
	if o.upload == "" {
		id, err := s.client.NewMultipartUpload(ctx, s.bucket, o.name, o.createOptions())
		if err != nil {
			return s.explain(err)
		}
		o.upload = id
	}
	number := len(o.parts) + 1
	part, err := s.client.PutObjectPart(ctx, s.bucket, o.name, o.upload, number, bytes.NewReader(o.buffer.Bytes()), int64(o.buffer.Len()), minio.PutObjectPartOptions{})
	if err != nil {
		return s.explain(err)
	}
	o.parts = append(o.parts, minio.CompletePart{PartNumber: number, ETag: part.ETag})
	o.buffer.Reset()
	return nil
}

// complete makes the file visible. After an error, it can be called again.
func (o *object) complete(ctx context.Context) error {
	s := o.store
	if o.done {
		return nil
	}
	if err := o.checkName(ctx); err != nil {
		return err
	}
	if o.upload == "" {
		options := o.withCondition(o.createOptions())
		_, err := s.client.PutObject(ctx, s.bucket, o.name, bytes.NewReader(o.buffer.Bytes()), int64(o.buffer.Len()), "", "", options)
		o.done = err == nil
		return o.explain(err)
	}
	if o.buffer.Len() > 0 {
		if err := o.uploadPart(ctx); err != nil {
			return err
		}
	}
	_, err := s.client.CompleteMultipartUpload(ctx, s.bucket, o.name, o.upload, o.parts, o.withCondition(minio.PutObjectOptions{}))
	if minio.ToErrorResponse(err).Code == "NoSuchUpload" { // perhaps the response to an earlier request was lost
		if info, statErr := s.client.StatObject(ctx, s.bucket, o.name, minio.StatObjectOptions{}); statErr == nil && info.Size == int64(o.size) {
			err = nil
		}
	}
	o.done = err == nil
	return o.explain(err)
}

// discard deletes the uploaded parts of an incomplete file.
func (o *object) discard(ctx context.Context) error {
	if o.upload == "" || o.done {
		return nil
	}
	return o.store.client.AbortMultipartUpload(ctx, o.store.bucket, o.name, o.upload)
}
