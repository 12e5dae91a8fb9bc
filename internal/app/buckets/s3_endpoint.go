package buckets

import (
	"cmp"
	"context"
	"errors"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

// globalHost stands for the endpoint of the bucket's region.
const globalHost = "s3.amazonaws.com"

// s3Endpoint returns the endpoint and the region, which may be empty.
func s3Endpoint(options url.Values) (*url.URL, string, error) {
	given := cmp.Or(options.Get("endpoint"), os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL"), "https://"+globalHost)
	endpoint, err := parseEndpoint(given)
	if err != nil {
		return nil, "", err
	}
	if endpoint.Path != "" {
		return nil, "", errors.New("the endpoint of an S3 store has no path: put the bucket's name after s3://")
	}
	return endpoint, cmp.Or(options.Get("region"), s3utils.GetRegionFromURL(*endpoint), os.Getenv("AWS_REGION")), nil
}

// newS3Client returns a client that uses the endpoint as it is given. The library would replace any of Amazon's hosts with
// one from its own table, which private DNS may not resolve, and which is that of us-east-1 for a region that it does not know.
func newS3Client(endpoint *url.URL, name string, options minio.Options) (*minio.Core, error) {
	host, global := endpoint.Host, endpoint.Hostname() == globalHost
	open := func(options minio.Options) (*minio.Core, error) {
		client, err := minio.NewCore(host, &options)
		if err == nil {
			client.SetS3EnableDualstack(global || strings.Contains(host, ".dualstack."))
		}
		return client, err
	}
	if !s3utils.IsAmazonEndpoint(*endpoint) || options.Region == "" || s3utils.IsS3ExpressBucket(name) {
		return open(options)
	}
	trial := options
	trial.Creds = credentials.NewStaticV4("trial", "trial", "")
	client, err := open(trial)
	if err != nil {
		return nil, err
	}
	chosen, err := client.PresignedGetObject(context.Background(), name, "trial", time.Minute, nil) // sends no request
	if err != nil {
		return nil, err
	}
	asGiven := strings.HasSuffix(chosen.Hostname(), endpoint.Hostname())
	if asGiven && !global || global && strings.Contains(chosen.Host, "."+options.Region+".") {
		return open(options)
	}
	if global {
		host = "s3." + options.Region + ".amazonaws.com"
	}
	host = strings.ToUpper(host[:1]) + host[1:] // the library knows Amazon's hosts only in lower case, and DNS ignores the case
	if s3utils.IsVirtualHostSupported(*endpoint, name) {
		options.BucketLookup = minio.BucketLookupDNS
	}
	return open(options)
}
