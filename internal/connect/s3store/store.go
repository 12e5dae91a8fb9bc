// Package s3store gives connectors access to a bucket of an S3-compatible store.
package s3store

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/encrypt"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/transient"
	"github.com/gregorhq/gregor/internal/security/awskeys"
)

// Settings say how to reach a bucket, and how to create files in it.
type Settings struct {
	URL                  string // empty for Amazon S3
	Region, Bucket       string
	KeyID, Secret, Token string // without a KeyID, package awskeys finds the keys
	PathStyle            string // "true", "false", or empty to choose by the URL
	Retries              int
	ACL                  string
	Encryption, KMSKey   string // Encryption is "AES256", "aws:kms" or empty
	Sources              Sources
}

// Sources name the options that a user has to correct after an error.
type Sources struct{ Address, Bucket, Keys string }

// Store accesses the files in a bucket.
type Store struct {
	Client  *minio.Core
	Bucket  string
	Create  minio.PutObjectOptions // for the requests that create a file
	sources Sources
	// unusedPath is the path of the address, which the S3 library cannot send. Many stores work without it.
	unusedPath string
}

// NewTransport returns a transport that several stores can share.
func NewTransport(h host.Host) (*transient.Transport, error) {
	transport, err := minio.DefaultTransport(true)
	if err != nil {
		return nil, err
	}
	return transient.NewTransport(h, transport, h.Silence()*5/3), nil // a store can be slow to complete a file
}

// New returns a store. It sends no request.
func New(settings Settings, transport http.RoundTripper) (*Store, error) {
	address, err := url.Parse(cmp.Or(settings.URL, "https://s3.amazonaws.com"))
	if err != nil {
		return nil, err
	}
	options := &minio.Options{
		Secure: address.Scheme == "https", Region: settings.Region, MaxRetries: settings.Retries + 1,
		Creds: awskeys.For(address.Hostname()), Transport: transport,
	}
	if settings.KeyID != "" {
		options.Creds = credentials.NewStaticV4(settings.KeyID, settings.Secret, settings.Token)
	}
	if settings.PathStyle != "" {
		options.BucketLookup = minio.BucketLookupDNS
		if strings.EqualFold(strings.TrimSpace(settings.PathStyle), "true") {
			options.BucketLookup = minio.BucketLookupPath
		}
	}
	client, err := minio.NewCore(address.Host, options)
	if err != nil {
		return nil, err
	}
	client.SetAppInfo("gregor-connect", "1")
	s := &Store{Client: client, Bucket: settings.Bucket, sources: settings.Sources}
	if path := strings.Trim(address.Path, "/"); path != settings.Bucket {
		s.unusedPath = path
	}
	if settings.ACL != "" {
		s.Create.UserMetadata = map[string]string{"x-amz-acl": settings.ACL}
	}
	switch {
	case settings.KMSKey != "" || settings.Encryption == "aws:kms":
		s.Create.ServerSideEncryption, err = encrypt.NewSSEKMS(settings.KMSKey, nil)
	case settings.Encryption == "AES256":
		s.Create.ServerSideEncryption = encrypt.NewSSE()
	}
	return s, err
}

// temporaryCodes are the errors that can go away by themselves, although their status blames the request: the
// connection stalled or damaged the data, the login or the clock is about to be renewed, or the store is busy.
var temporaryCodes = []string{
	"RequestTimeout", "RequestError", "IncompleteBody", "BadDigest", "XAmzContentSHA256Mismatch",
	"ExpiredToken", "ExpiredTokenException", "TokenRefreshRequired", "RequestTimeTooSkewed",
	"Throttling", "ThrottlingException", "KMS.ThrottlingException", "RequestLimitExceeded", "RequestThrottled",
	"SlowDown", "SlowDownRead", "SlowDownWrite",
}

// Explain returns a *connect.RetryError if the problem can go away by itself, and otherwise an error that the user has
// to resolve.
func (s *Store) Explain(err error) error {
	if err == nil {
		return nil
	}
	switch response := minio.ToErrorResponse(err); {
	case slices.Contains(temporaryCodes, response.Code):
	case IsBareNotFound(err) && s.unusedPath != "":
		return fmt.Errorf("the store's address has the path /%s, which Gregor does not support, and without it the server answers 404; "+
			"give %s an address that needs no path", s.unusedPath, s.sources.Address)
	case response.StatusCode == http.StatusMovedPermanently:
		return fmt.Errorf("the bucket %s is at another address: %w; correct %s", s.Bucket, err, s.sources.Address)
	case response.StatusCode == http.StatusNotImplemented:
		return fmt.Errorf("the store does not support a request for bucket %s: %w", s.Bucket, err)
	case response.Code == "NoSuchBucket":
		return fmt.Errorf("the bucket %s does not exist; create it, or correct %s", s.Bucket, s.sources.Bucket)
	case slices.Contains([]string{"InvalidAccessKeyId", "SignatureDoesNotMatch"}, response.Code):
		return fmt.Errorf("the store rejected the access key: %w; correct %s", err, s.sources.Keys)
	case response.Code == "AccessDenied" && s.isAnonymous():
		return fmt.Errorf("the bucket %s needs an access key, and none was found: %w; set %s", s.Bucket, err, s.sources.Keys)
	case response.Code == "AccessDenied":
		return fmt.Errorf("the access key does not allow this operation on bucket %s: %w", s.Bucket, err)
	case response.Code == "NoSuchKey" && IsBareNotFound(err):
		return &connect.RetryError{Err: fmt.Errorf("a file in bucket %s was removed, or a gateway has no route to the store: %w", s.Bucket, err)}
	case response.Code == "NoSuchKey" || response.StatusCode == http.StatusPreconditionFailed:
		return &connect.RetryError{Err: fmt.Errorf("a file in bucket %s was removed or replaced: %w", s.Bucket, err)}
	case response.StatusCode >= 400 && response.StatusCode < 500 &&
		!slices.Contains([]int{http.StatusRequestTimeout, http.StatusConflict, http.StatusTooManyRequests}, response.StatusCode):
		return fmt.Errorf("access bucket %s: %w", s.Bucket, err)
	}
	return &connect.RetryError{Err: fmt.Errorf("access bucket %s: %w", s.Bucket, err)}
}

func (s *Store) isAnonymous() bool {
	keys, err := s.Client.GetCreds()
	return err == nil && keys.AccessKeyID == ""
}

// IsBareNotFound reports whether an error is a 404 without S3's error document. Unless the request was a HEAD, that comes from
// another server, such as a gateway, and does not prove that a file is missing.
func IsBareNotFound(err error) bool {
	response := minio.ToErrorResponse(err)
	return response.StatusCode == http.StatusNotFound && response.XMLName.Local == ""
}
