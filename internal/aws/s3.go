package aws

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
)

// Object is the place of an object in S3.
type Object struct{ Bucket, Key string }

// A key is limited to what needs no escaping in a URL, a shell or a unit file.
var objectURL = regexp.MustCompile(`^s3://([a-z0-9][a-z0-9.-]{1,61}[a-z0-9])/([A-Za-z0-9_.-][A-Za-z0-9_./-]*)$`)

// ParseObject reads s3://bucket/key.
func ParseObject(url string) (Object, error) {
	parts := objectURL.FindStringSubmatch(url)
	if parts == nil {
		return Object{}, fmt.Errorf("%q is not s3://BUCKET/KEY, with letters, digits and . _ - / in the key", url)
	}
	return Object{Bucket: parts[1], Key: parts[2]}, nil
}

func (o Object) String() string { return "s3://" + o.Bucket + "/" + o.Key }

// Get returns the content of an object. It asks in one region, and then in the one that S3 names.
func (s *Session) Get(ctx context.Context, o Object, region string) ([]byte, error) {
	content, err := s.get(ctx, o, region)
	if refusal, ok := errors.AsType[*Refusal](err); ok && refusal.bucketRegion != "" && refusal.bucketRegion != region {
		return s.get(ctx, o, refusal.bucketRegion)
	}
	return content, err
}

// get has the bucket in the path, which works for a name with dots too.
func (s *Session) get(ctx context.Context, o Object, region string) ([]byte, error) {
	service := Service{name: "s3", id: "S3"}
	return s.send(ctx, request{
		Call:   Call{Service: service, Region: region, Action: "GetObject", Resource: o.String()},
		method: http.MethodGet, url: s.endpoint(service, region) + "/" + o.Bucket + "/" + o.Key, header: http.Header{},
	})
}
