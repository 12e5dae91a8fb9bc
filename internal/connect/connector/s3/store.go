package s3

import (
	"context"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/s3store"
	"github.com/gregorhq/gregor/internal/connect/transient"
)

// S3 limits.
const (
	minPart  = s3store.MinPart
	maxParts = 9000 // S3 allows 10,000, but a file grows a little when it is closed
	maxName  = 1024
)

// discardTimeout limits how long a task that has lost partitions waits for the store to delete its incomplete uploads.
const discardTimeout = 5 * time.Second

// store accesses the files in a bucket.
type store struct {
	s3store.Store
	partSize int
}

func newStore(h host.Host, config connect.Config) (*store, error) {
	transport, err := s3store.NewTransport(h)
	if err != nil {
		return nil, err
	}
	s, err := s3store.New(s3store.Settings{
		URL: config["store.url"], Region: config["s3.region"], Bucket: config["s3.bucket.name"],
		KeyID: config["aws.access.key.id"], Secret: config["aws.secret.access.key"],
		PathStyle: config["s3.path.style.access.enabled"], Retries: config.Int("s3.part.retries"),
		ACL: config["s3.acl.canned"], Encryption: config["s3.ssea.name"], KMSKey: config["s3.sse.kms.key.id"],
		Sources: s3store.Sources{
			Address: "s3.region or store.url", Bucket: "s3.bucket.name", Keys: "aws.access.key.id and aws.secret.access.key",
		},
	}, transient.WithRetryAfter(h, transport))
	if err != nil {
		return nil, err
	}
	return &store{Store: *s, partSize: config.Int("s3.part.size")}, nil
}

// check verifies that the connector can log in and that the bucket exists. It also succeeds if the access key only
// allows writing.
func (s *store) check(ctx context.Context) error {
	if err := s.listOne(ctx); !isDenied(err) {
		return s.Explain(err)
	}
	return nil
}

func isDenied(err error) bool { return minio.ToErrorResponse(err).Code == "AccessDenied" }

// listOne asks for the bucket's first file.
func (s *store) listOne(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// If the bucket is empty, found is the zero value.
	found := <-s.Client.Client.ListObjects(ctx, s.Bucket, minio.ListObjectsOptions{MaxKeys: 1})
	return found.Err
}

// object is a file in the store. Other programs see it only when it is complete.
type object struct {
	s3store.Upload
	store *store
	name  string

	origin  origin
	onlyNew bool // the store must refuse the file if its name is taken
}

// uploadPart uploads what is in the buffer.
func (o *object) uploadPart(ctx context.Context) error {
	return o.store.Explain(o.SendPart(ctx, &o.store.Store, o.name, o.createOptions()))
}

// complete makes the file visible. After an error, it can be called again.
func (o *object) complete(ctx context.Context) error {
	if o.Done {
		return nil
	}
	if err := o.checkName(ctx); err != nil {
		return err
	}
	return o.explain(o.Complete(ctx, &o.store.Store, o.name, o.createOptions(), o.onlyNew))
}

// discard deletes the uploaded parts of an incomplete file.
func (o *object) discard(ctx context.Context) error { return o.Discard(ctx, &o.store.Store, o.name) }
