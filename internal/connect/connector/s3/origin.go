package s3

import (
	"bytes"
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"maps"
	"net/http"
	"reflect"
	"strings"

	"github.com/minio/minio-go/v7"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/rows"
)

// A file's name does not identify its records: a topic that was recreated or truncated uses the same offsets again. So
// each file has a label in its metadata, with the topic's id and the timestamp of the first record, and the sink replaces
// only a file with the same label. It cannot compare whole files, because a file that is written again after a crash may
// end at another record. Files of earlier releases have no label, so the sink compares their first records.

const labelHeader = "X-Amz-Meta-Gregor-Origin"

// origin describes the first record of a file.
type origin struct {
	sink   *sink
	topic  string
	id     [16]byte
	millis int64
	schema *connect.Schema
	value  any
}

func (p *partition) originOf(r *connect.Record) origin {
	var id [16]byte
	if p.sink.topicID != nil {
		id = p.sink.topicID(p.id.Topic)
	}
	value := r.Value
	if data, ok := value.([]byte); ok {
		value = bytes.Clone(data) // do not keep the whole fetch in memory
	}
	return origin{sink: p.sink, topic: p.id.Topic, id: id, millis: r.Timestamp.UnixMilli(), schema: r.ValueSchema, value: value}
}

func (o origin) label(id [16]byte) string { return fmt.Sprintf("%x/%d", id, o.millis) }

// hasLabel reports whether a label is that of the record, also from before its topic was in the trash.
func (o origin) hasLabel(ctx context.Context, label string) (bool, error) {
	if label == o.label(o.id) {
		return true, nil
	}
	digits, _, _ := strings.Cut(label, "/")
	id, err := hex.DecodeString(digits)
	onlyIDDiffers := err == nil && len(id) == len(o.id) && label == o.label([16]byte(id))
	if !onlyIDDiffers || o.sink.restored == nil {
		return false, nil
	}
	return o.sink.restored(ctx, o.topic, [16]byte(id), o.id)
}

// createOptions returns the options for the request that creates the file.
func (o *object) createOptions() minio.PutObjectOptions {
	options := o.store.Create
	options.UserMetadata = map[string]string{labelHeader: o.origin.label(o.origin.id)}
	maps.Copy(options.UserMetadata, o.store.Create.UserMetadata)
	return options
}

// explain is like store.Explain, for the request that makes the file visible.
func (o *object) explain(err error) error {
	status := minio.ToErrorResponse(err).StatusCode
	refused := status == http.StatusPreconditionFailed || status == http.StatusNotImplemented
	if o.onlyNew && refused {
		return fmt.Errorf("cannot check whether the file %s in bucket %s holds other records; "+
			"allow s3:GetObject and s3:ListBucket, or set data.loss.policy=continue to replace it", o.name, o.store.Bucket)
	}
	return o.store.Explain(err)
}

// checkName returns an error if a file with other records has the object's name.
func (o *object) checkName(ctx context.Context) error {
	s := o.store
	o.onlyNew = false
	info, err := s.Client.StatObject(ctx, s.Bucket, o.name, minio.StatObjectOptions{})
	switch status := minio.ToErrorResponse(err).StatusCode; {
	case status == http.StatusNotFound:
		return nil
	case status == http.StatusForbidden: // the access key may only write
		o.onlyNew = o.origin.sink.config["data.loss.policy"] != "continue"
		return nil
	case err != nil:
		return s.Explain(err)
	}
	label := info.Metadata.Get(labelHeader)
	same, err := o.origin.hasLabel(ctx, label)
	if err != nil {
		return err
	}
	if label == "" {
		stored := &body{ctx: ctx, store: s, file: o.name}
		defer stored.close()
		same = o.origin.begins(stored)
		if stored.failed != nil {
			return stored.failed
		}
	}
	if !same {
		return fmt.Errorf("the file %s in bucket %s holds other records, perhaps of an earlier topic with the same name; "+
			"set another topics.dir, or move the old files and restart the task", o.name, s.Bucket)
	}
	return nil
}

// begins reports whether a stored file begins with the record. A file that cannot be decoded does not.
func (o origin) begins(stored *body) bool {
	theirs, err := firstValue(newDecoder(stored, o.sink.config))
	if err != nil {
		return false
	}
	ours, err := firstValue(o.asFile(stored.file))
	return err == nil && reflect.DeepEqual(ours, theirs)
}

// asFile returns the decoder for a file that holds only the record.
func (o origin) asFile(name string) (decoder, error) {
	var content bytes.Buffer
	e, err := o.sink.format.open(&content, o.schema)
	if err != nil {
		return nil, err
	}
	if err := e.Write(o.schema, o.value); err != nil {
		return nil, err
	}
	if err := e.Close(); err != nil {
		return nil, err
	}
	if strings.HasSuffix(name, ".parquet") {
		return rows.OpenArchive(bytes.NewReader(content.Bytes()), int64(content.Len()))
	}
	return newDecoder(&body{file: name, stream: io.NopCloser(&content)}, o.sink.config)
}

func firstValue(d decoder, err error) (any, error) {
	if err != nil {
		return nil, err
	}
	_, value, _, err := d.Next()
	return value, err
}
