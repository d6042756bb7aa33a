package pgbackrest

import (
	"context"
	"crypto/x509"
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/aptrepo"
	"github.com/pgrun/pgrun/roles/imds"
	"github.com/pgrun/pgrun/runner"
)

// S3 is a bucket.
type S3 struct {
	// The bucket's name. It must exist. A name with a dot needs the style path, and pgBackRest
	// 2.58 or later.
	Bucket string `yaml:"bucket"`
	// The host's name of the storage, with a port unless that is 443:
	// s3.eu-central-1.amazonaws.com. It must speak HTTPS, with a certificate that has the name.
	Endpoint string `yaml:"endpoint"`
	// The region. Storage that has none takes any word.
	Region string `yaml:"region"`
	// Where the credentials come from: shared, the default, is key and key_secret. With auto,
	// pgBackRest gets temporary ones from the IAM role of the EC2 instance, which all database
	// hosts and the first backup host then need.
	KeyType string `yaml:"key_type"`
	// The access key. Required, unless key_type is auto.
	Key config.Secret `yaml:"key"`
	// The secret of the access key.
	KeySecret config.Secret `yaml:"key_secret"`
	// The folder in the bucket. Several clusters can have the same.
	Folder string `yaml:"folder"`
	// How the bucket is named in requests: host (bucket.endpoint) or path (endpoint/bucket),
	// which most storage other than Amazon's needs.
	Style string `yaml:"style"`
	// The certificate of the authority that signed the storage's, in PEM, or !file with its
	// path. By default, any authority that the system trusts may have signed it.
	CACertificate config.Text `yaml:"ca_certificate"`
}

const (
	// stylePath is the form of requests in which the bucket is part of the path.
	stylePath = "path"
	// keyAuto is the type of key that the instance's IAM role gives.
	keyAuto = "auto"
)

var (
	bucketForm   = regexp.MustCompile(`^[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]$`)
	endpointForm = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9.-]*(:[0-9]{1,5})?$`)
	regionForm   = regexp.MustCompile(`^[A-Za-z0-9-]+$`)
)

// String returns the place of the repository, "" for none. Hosts may reach it by other endpoints.
func (s *S3) String() string {
	if s == nil {
		return ""
	}
	return "s3://" + s.Bucket + s.folder()
}

func (s *S3) describe(f *file, v *runner.View, p repository) {
	f.set(p.key("type"), "s3")
	f.set(p.key("path"), s.folder())
	f.set(p.key("s3-bucket"), s.Bucket)
	f.set(p.key("s3-endpoint"), s.Endpoint)
	f.set(p.key("s3-region"), s.Region)
	if s.KeyType == keyAuto {
		f.set(p.key("s3-key-type"), keyAuto)
	} else {
		f.set(p.key("s3-key"), s.Key.Reveal())
		f.set(p.key("s3-key-secret"), s.KeySecret.Reveal())
	}
	if s.Style == stylePath {
		f.set(p.key("s3-uri-style"), stylePath)
	}
	if s.CACertificate != "" {
		f.set(p.key("storage-ca-file"), layoutOf(v).s3Authority())
	}
}

func (s *S3) validate(v *runner.View) {
	if s == nil {
		return
	}
	if !bucketForm.MatchString(s.Bucket) {
		v.Problem("s3.bucket", "%q is not the name of a bucket", s.Bucket)
	} else if s.dotted() && s.Style != stylePath {
		v.Problem("s3.bucket", "%q has a dot, so the storage's certificate would not match, and pgBackRest refuses "+
			"it: take a bucket without a dot, or write s3.style: path, with pgBackRest 2.58 or later", s.Bucket)
	}
	name := repository{s3: true}.name()
	if slices.ContainsFunc(v.Group(group), func(p runner.Peer) bool { return p.Name == name }) {
		v.Problem("s3", "the host name %s is reserved for the S3 repository: give the host another name", name)
	}
	s.validateEndpoint(v)
	if !regionForm.MatchString(s.Region) {
		v.Problem("s3.region", "%q is not a region: write one such as eu-central-1; storage without regions takes any word", s.Region)
	}
	if !folderForm.MatchString(s.folder()) || path.Clean(s.folder()) != s.folder() {
		v.Problem("s3.folder", "%q must begin with / and have only letters, digits, . _ and -", s.Folder)
	}
	s.validateAccess(v)
}

// validateEndpoint reports an address at which pgBackRest would not find the bucket.
func (s *S3) validateEndpoint(v *runner.View) {
	host, _, _ := strings.Cut(s.Endpoint, ":")
	_, err := netip.ParseAddr(host)
	switch {
	case s.Endpoint == "":
		v.Problem("s3.endpoint", "is missing: write the storage's host, as s3.eu-central-1.amazonaws.com or minio.example.com:9000")
	case strings.HasPrefix(s.Endpoint, "http://"):
		v.Problem("s3.endpoint", "%q is without TLS, and pgBackRest speaks to S3 only with it: give the storage a certificate, name its authority in s3.ca_certificate, and write the host without http://", s.Endpoint)
	case !endpointForm.MatchString(s.Endpoint):
		v.Problem("s3.endpoint", "%q is not a host's name, or a name and a port: write it as s3.eu-central-1.amazonaws.com", s.Endpoint)
	case err == nil && s.Style != stylePath:
		v.Problem("s3.style", "must be path: the endpoint is an address, and %s.%s is no host's name", s.Bucket, host)
	}
}

// server returns where the storage answers requests for the bucket.
func (s *S3) server() (host, port string) {
	host, port, found := strings.Cut(s.Endpoint, ":")
	if !found {
		port = "443"
	}
	if s.Style != stylePath {
		host = s.Bucket + "." + host
	}
	return host, port
}

// validateAccess reports what keeps pgBackRest from speaking to the storage.
func (s *S3) validateAccess(v *runner.View) {
	if s.Style != "" && s.Style != "host" && s.Style != stylePath {
		v.Problem("s3.style", "%q is not a style; write host or path", s.Style)
	}
	s.validateKey(v)
	if s.CACertificate != "" && !x509.NewCertPool().AppendCertsFromPEM([]byte(s.CACertificate)) {
		v.Problem("s3.ca_certificate", "has no certificate in PEM: write !file and the path of one")
	}
}

// validateKey reports credentials that are missing, or would not be used.
func (s *S3) validateKey(v *runner.View) {
	switch s.KeyType {
	case keyAuto:
		if s.Key.IsSet() || s.KeySecret.IsSet() {
			v.Problem("s3.key_type", "is auto, so the instance's IAM role gives the credentials, "+
				"and key and key_secret would not be used: leave them out, or leave key_type out")
		}
		if imds.RejectsUsers(v.Host) {
			v.Problem("s3.key_type", "is auto, and imds.root_only keeps pgBackRest from the instance's IAM role: "+
				"name a role that may use the bucket in imds.user_role")
		}
	case "", "shared":
		if !s.Key.IsSet() || !s.KeySecret.IsSet() {
			v.Problem("s3.key", "key and key_secret are both needed: say where they are, as in "+
				"key: !file secrets/s3_key. On EC2 instances with an IAM role, write key_type: auto instead")
		}
	default:
		v.Problem("s3.key_type", "%q is not a type of key; write shared for key and key_secret, "+
			"or auto for the IAM role of an EC2 instance", s.KeyType)
	}
}

// folder is where the repository is in the bucket.
func (s *S3) folder() string {
	if s.Folder == "" {
		return "/pgbackrest"
	}
	return s.Folder
}

// dotted reports whether the bucket's name has a dot. pgBackRest takes that only with the style path, from 2.58 on.
func (s *S3) dotted() bool { return s != nil && strings.Contains(s.Bucket, ".") }

// refuseInstalled refuses a bucket with which every command of the installed pgBackRest would fail.
func (s *S3) refuseInstalled(ctx context.Context, o *runner.Observer) error {
	if !s.dotted() {
		return nil
	}
	version, err := apt.InstalledVersion(ctx, o, "pgbackrest")
	if err != nil {
		return err
	}
	return s.refuseVersion(o, version, "upgrade pgBackRest before you add this bucket: "+
		"set apt_repo to a source that has it, such as pgdg, and run site.yml and rolling-upgrade.yml")
}

// refuseOffered refuses the same of the version that would be installed. apt knows it once apt_repo is applied.
func (s *S3) refuseOffered(ctx context.Context, o *runner.Observer) error {
	if !s.dotted() {
		return nil
	}
	offers, err := apt.Offers(ctx, o, "pgbackrest")
	if err != nil {
		return err
	}
	if offers["pgbackrest"].Installed != "" {
		return s.refuseInstalled(ctx, o)
	}
	return s.refuseVersion(o, offers["pgbackrest"].Candidate, "set apt_repo to a source that has it, such as pgdg")
}

// refuseComing is refuseOffered for the checks, when apt may still lack the inventory's source.
func (s *S3) refuseComing(ctx context.Context, o *runner.Observer) error {
	if !s.dotted() {
		return nil
	}
	offered, err := aptrepo.Offered(ctx, o, "pgbackrest")
	if offered == "" {
		return err
	}
	return s.refuseOffered(ctx, o)
}

func (s *S3) refuseVersion(o *runner.Observer, version, way string) error {
	if !apt.Older(version, "2.58") {
		return nil
	}
	return runner.Refusing("pgbackrest.s3.bucket %q has a dot, which needs pgBackRest 2.58 or later, and that "+
		"for %s is %s",
		s.Bucket, o.Host.Name, apt.Upstream(version)).Next("take a bucket without a dot").Next("or %s", way)
}
