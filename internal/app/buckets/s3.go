package buckets

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"

	"github.com/minio/minio-go/v7"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/security/awskeys"
)

type s3 struct {
	client         *minio.Core
	bucket, prefix string
}

func openS3(name, prefix string, options url.Values) (bucket.Store, error) {
	endpoint, err := parseEndpoint(cmp.Or(options.Get("endpoint"), os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL"), "https://s3.amazonaws.com"))
	if err != nil {
		return nil, err
	}
	if endpoint.Path != "" {
		return nil, errors.New("the endpoint of an S3 store has no path: put the bucket's name after s3://")
	}
	client, err := minio.NewCore(endpoint.Host, &minio.Options{Secure: endpoint.Scheme == "https", MaxRetries: 1, Transport: newTransport(),
		Region: cmp.Or(options.Get("region"), os.Getenv("AWS_REGION")), Creds: awskeys.For(endpoint.Hostname())})
	return &s3{client, name, prefix}, err
}

func (s *s3) explain(err error) error {
	switch minio.ToErrorResponse(err).Code {
	case "NoSuchKey":
		return bucket.ErrMissing
	case "NoSuchBucket":
		return fmt.Errorf("the bucket %s does not exist: create it", s.bucket)
	case "AccessDenied", "InvalidAccessKeyId", "SignatureDoesNotMatch":
		return fmt.Errorf("%w (check AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and their permissions)", err)
	}
	return err
}

func (s *s3) Put(name string, size int64, body io.Reader) error {
	guarded := &requestBody{r: body}
	defer guarded.end()
	_, err := s.client.PutObject(context.Background(), s.bucket, s.prefix+name, guarded, size, "", "", minio.PutObjectOptions{DisableContentSha256: true})
	return s.explain(err)
}

func (s *s3) Get(name string, offset, length int64) (io.ReadCloser, error) {
	var options minio.GetObjectOptions
	if length != bucket.Whole {
		options.Set("Range", byteRange(offset, length))
	}
	body, _, _, err := s.client.GetObject(context.Background(), s.bucket, s.prefix+name, options)
	if minio.ToErrorResponse(err).StatusCode == http.StatusRequestedRangeNotSatisfiable {
		return http.NoBody, nil
	}
	return download{body}, s.explain(err)
}

func (s *s3) List(dir, page string) (names []string, next string, err error) {
	result, err := s.client.ListObjectsV2(s.bucket, s.prefix+dir, "", page, "", 0)
	for _, o := range result.Contents {
		if !strings.HasSuffix(o.Key, "/") {
			names = append(names, strings.TrimPrefix(o.Key, s.prefix))
		}
	}
	if result.IsTruncated {
		next = result.NextContinuationToken
	}
	return names, next, s.explain(err)
}

func (s *s3) Delete(name string) error {
	return unlessMissing(s.explain(s.client.RemoveObject(context.Background(), s.bucket, s.prefix+name, minio.RemoveObjectOptions{})))
}

func (s *s3) Copy(from, to string) error {
	_, err := s.client.Client.CopyObject(context.Background(), minio.CopyDestOptions{Bucket: s.bucket, Object: s.prefix + to},
		minio.CopySrcOptions{Bucket: s.bucket, Object: s.prefix + from})
	return s.explain(err)
}

func unlessMissing(err error) error {
	if err == bucket.ErrMissing {
		return nil
	}
	return err
}
