package buckets

// This file asks each kind of store whether it keeps deleted objects, which an erasure cannot reach.

import (
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

func (m *mount) Keeps() (string, error) {
	return "", m.run(m.timeout, func(func()) error { return m.dir.check() })
}

var errGoogleSoftDelete = errors.New("its S3 API does not show soft delete, with which Google Cloud Storage keeps deleted objects " +
	"for 7 days by default (see \"gcloud storage buckets describe\")")

func (s *s3) Keeps() (string, error) {
	var versioning minio.BucketVersioningConfiguration
	err := repeat(func() (err error) {
		versioning, err = s.client.GetBucketVersioning(context.Background(), s.bucket)
		return s.explain(err)
	})
	switch {
	case minio.ToErrorResponse(err).StatusCode == http.StatusNotImplemented:
		return "", nil
	case err != nil:
		return "", fmt.Errorf("s3:GetBucketVersioning: %w", err)
	case versioning.Suspended():
		return "versions from before versioning was suspended", nil
	case !versioning.Enabled() && s3utils.IsGoogleEndpoint(*s.client.EndpointURL()):
		return "", errGoogleSoftDelete
	case !versioning.Enabled():
		return "", nil
	}
	// Object Lock needs versioning, so a failure here changes only the wording.
	if lock, _, _, _, err := s.client.GetObjectLockConfig(context.Background(), s.bucket); err == nil && lock == "Enabled" {
		return "versioning and Object Lock", nil
	}
	return "versioning", nil
}

// Keeps looks at a listing for versioning, which the properties of the service leave out.
func (a *azure) Keeps() (string, error) {
	var listing struct {
		Versions []string `xml:"Blobs>Blob>VersionId"`
	}
	query := url.Values{"restype": {"container"}, "comp": {"list"}, "maxresults": {"1000"}, "prefix": {a.prefix}}
	if err := a.decode(a.request(http.MethodGet, "", query), &listing); err != nil {
		return "", err
	}
	if len(listing.Versions) > 0 {
		return "blob versioning", nil
	}
	var service struct {
		XMLName    xml.Name `xml:"StorageServiceProperties"`
		SoftDelete bool     `xml:"DeleteRetentionPolicy>Enabled"`
		Days       int      `xml:"DeleteRetentionPolicy>Days"`
	}
	r := a.request(http.MethodGet, "", url.Values{"restype": {"service"}, "comp": {"properties"}})
	r.URL.Path, _ = path.Split(r.URL.Path)
	if err := a.decode(r, &service); err != nil {
		return "", fmt.Errorf("read the properties of the blob service: %w", err)
	}
	if service.SoftDelete {
		return fmt.Sprintf("soft delete for %d days", service.Days), nil
	}
	return "", nil
}

func (a *azure) decode(r *http.Request, into any) error {
	response, err := a.sendPatiently(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	return xml.NewDecoder(response.Body).Decode(into)
}
