package pgbackrest

import (
	"context"
	"crypto/x509"
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/packages/versions"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/aptrepo"
	"github.com/pgrun/pgrun/roles/imds"
	"github.com/pgrun/pgrun/runner"
)

// S3 describes a repository in an S3 bucket.
type S3 struct {
	// The name of an existing bucket. A name that contains a dot needs `style: path` and pgBackRest 2.58 or later.
	Bucket string `yaml:"bucket"`
	// The host name of the storage, with a port unless it is 443: s3.eu-central-1.amazonaws.com. It must serve HTTPS, with
	// a certificate for that name.
	Endpoint string `yaml:"endpoint"`
	// The region. For storage without regions, any word works.
	Region string `yaml:"region"`
	// The source of the credentials. The default, `shared`, uses key and key_secret. With `auto`, pgBackRest gets
	// temporary credentials from the EC2 instance's IAM role. All database hosts and the first backup host must then have
	// such a role.
	KeyType string `yaml:"key_type"`
	// The access key. Required, unless key_type is auto.
	Key config.Secret `yaml:"key"`
	// The secret of the access key.
	KeySecret config.Secret `yaml:"key_secret"`
	// The password that encrypts this repository. The default is pgbackrest.cipher_pass.
	CipherPass config.Secret `yaml:"cipher_pass"`
	// With two regions, the password of the other cluster's repository in S3, from which a standby cluster reads WAL. The
	// default is the password of this repository.
	PartnerCipherPass config.Secret `yaml:"partner_cipher_pass"`
	// The directory in the bucket. Several clusters can share it.
	Folder string `yaml:"folder"`
	// How the bucket is named in requests: `host` (bucket.endpoint) or `path` (endpoint/bucket). Most storage other than
	// Amazon's needs `path`.
	Style string `yaml:"style"`
	// The certificate of the CA that signed the storage's certificate, in PEM, or !file with its path. By default, the
	// system's trusted CAs are used.
	CACertificate config.Text `yaml:"ca_certificate"`
}

const (
	// stylePath selects path-style requests, which have the bucket name in the URL path.
	stylePath = "path"
	// keyAuto selects credentials from the instance's IAM role.
	keyAuto = "auto"
)

var (
	bucketForm   = regexp.MustCompile(`^[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]$`)
	endpointForm = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9.-]*(:[0-9]{1,5})?$`)
	regionForm   = regexp.MustCompile(`^[A-Za-z0-9-]+$`)
)

// String returns the repository's URL, or "" if there is none. It omits the endpoint, which may differ between hosts.
func (s *S3) String() string {
	if s == nil {
		return ""
	}
	return "s3://" + s.Bucket + s.repoPath()
}

func (s *S3) writeOptions(f *configFile, v *runner.View, p repository) {
	f.setOption(p.optionKey("type"), "s3")
	f.setOption(p.optionKey("path"), s.repoPath())
	f.setOption(p.optionKey("s3-bucket"), s.Bucket)
	f.setOption(p.optionKey("s3-endpoint"), s.Endpoint)
	f.setOption(p.optionKey("s3-region"), s.Region)
	if s.KeyType == keyAuto {
		f.setOption(p.optionKey("s3-key-type"), keyAuto)
	} else {
		f.setOption(p.optionKey("s3-key"), s.Key.Reveal())
		f.setOption(p.optionKey("s3-key-secret"), s.KeySecret.Reveal())
	}
	if s.Style == stylePath {
		f.setOption(p.optionKey("s3-uri-style"), stylePath)
	}
	if s.CACertificate != "" {
		f.setOption(p.optionKey("storage-ca-file"), layoutOf(v).s3CAPath())
	}
}

func (s *S3) validate(v *runner.View) {
	if s == nil {
		return
	}
	if !bucketForm.MatchString(s.Bucket) {
		v.Problem("s3.bucket", "%q is not a valid bucket name", s.Bucket)
	} else if s.hasDottedBucket() && s.Style != stylePath {
		v.Problem("s3.bucket", "%q has a dot, so the storage's certificate would not match the bucket's host name, and "+
			"pgBackRest refuses such a bucket: use a bucket without a dot, or set `s3.style: path`, which needs pgBackRest "+
			"2.58 or later", s.Bucket)
	}
	name := repository{s3: true}.stableName()
	if slices.ContainsFunc(v.Group(group), func(p runner.Peer) bool { return p.Name == name }) {
		v.Problem("s3", "the host name %s is reserved for the S3 repository: give the host another name", name)
	}
	s.validateEndpoint(v)
	if !regionForm.MatchString(s.Region) {
		v.Problem("s3.region", "%q is not a region: use a name such as eu-central-1; storage without regions "+
			"accepts any word",
			s.Region)
	}
	if !dirForm.MatchString(s.repoPath()) || path.Clean(s.repoPath()) != s.repoPath() {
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
		v.Problem("s3.endpoint", "is missing: set it to the storage's host, such as s3.eu-central-1.amazonaws.com or "+
			"minio.example.com:9000")
	case strings.HasPrefix(s.Endpoint, "http://"):
		v.Problem("s3.endpoint", "%q does not use TLS, which pgBackRest requires for S3: give the storage a certificate, "+
			"set its CA in s3.ca_certificate, and give the host name without http://", s.Endpoint)
	case !endpointForm.MatchString(s.Endpoint):
		v.Problem("s3.endpoint", "%q is not a host name with an optional port: use a value such as "+
			"s3.eu-central-1.amazonaws.com", s.Endpoint)
	case err == nil && s.Style != stylePath:
		v.Problem("s3.style", "must be \"path\": the endpoint is an IP address, so %s.%s is not a valid host name", s.Bucket,
			host)
	}
}

// hostPort returns the host and port that serve requests for the bucket.
func (s *S3) hostPort() (host, port string) {
	host, port, found := strings.Cut(s.Endpoint, ":")
	if !found {
		port = "443"
	}
	if s.Style != stylePath {
		host = s.Bucket + "." + host
	}
	return host, port
}

// validateAccess reports settings that would keep pgBackRest from accessing the storage.
func (s *S3) validateAccess(v *runner.View) {
	if s.Style != "" && s.Style != "host" && s.Style != stylePath {
		v.Problem("s3.style", `%q is not a style; use "host" or "path"`, s.Style)
	}
	s.validateKey(v)
	if s.CACertificate != "" && !x509.NewCertPool().AppendCertsFromPEM([]byte(s.CACertificate)) {
		v.Problem("s3.ca_certificate", "contains no PEM certificate: set it to `!file PATH`, where PATH is a PEM "+
			"certificate file")
	}
}

// validateKey reports credentials that are missing, or would not be used.
func (s *S3) validateKey(v *runner.View) {
	switch s.KeyType {
	case keyAuto:
		if s.Key.IsSet() || s.KeySecret.IsSet() {
			v.Problem("s3.key_type", "is auto, so the instance's IAM role provides the credentials; s3.key and s3.key_secret "+
				"would not be used: remove both, or remove s3.key_type")
		}
		if imds.RejectsUsers(v.Host) {
			v.Problem("s3.key_type", "is auto, and imds.root_only blocks pgBackRest's access to the instance's IAM role: "+
				"set imds.user_role to an IAM role that may use the bucket")
		}
	case "", "shared":
		if !s.Key.IsSet() || !s.KeySecret.IsSet() {
			v.Problem("s3.key", "key and key_secret are both required: set them like `key: !file secrets/s3_key`. On EC2 "+
				"instances with an IAM role, set `key_type: auto` instead")
		}
	default:
		v.Problem("s3.key_type", "%q is not a key type; use \"shared\" with key and key_secret, or \"auto\" for the IAM "+
			"role of an EC2 instance", s.KeyType)
	}
}

// repoPath returns the repository's directory in the bucket.
func (s *S3) repoPath() string {
	if s.Folder == "" {
		return "/pgbackrest"
	}
	return s.Folder
}

// hasDottedBucket reports whether the bucket name contains a dot. pgBackRest supports that only with path-style
// requests, from 2.58 on.
func (s *S3) hasDottedBucket() bool { return s != nil && strings.Contains(s.Bucket, ".") }

// checkInstalledVersion refuses a bucket name that would make every command of the installed pgBackRest fail.
func (s *S3) checkInstalledVersion(ctx context.Context, o *runner.Observer) error {
	if !s.hasDottedBucket() {
		return nil
	}
	version, err := apt.InstalledVersion(ctx, o, "pgbackrest")
	if err != nil {
		return err
	}
	return s.refuseVersion(o, advice.Say(version).String(), advice.Format("before you add this bucket, set apt_repo to "+
		"a source that has a newer version, such as pgdg, and run %s", versions.UpgradeCommand(Name)))
}

// checkCandidateVersion refuses a bucket name if apt would install a pgBackRest version that does not support the name.
// The apt_repo role must have run.
func (s *S3) checkCandidateVersion(ctx context.Context, o *runner.Observer) error {
	if !s.hasDottedBucket() {
		return nil
	}
	offers, err := apt.Offers(ctx, o, "pgbackrest")
	if err != nil {
		return err
	}
	if offers["pgbackrest"].Installed != "" {
		return s.checkInstalledVersion(ctx, o)
	}
	return s.refuseVersion(o, advice.Say(offers["pgbackrest"].Candidate).String(),
		advice.Say("set apt_repo to a source that has a newer version, such "+
			"as pgdg"))
}

// precheckCandidateVersion is like checkCandidateVersion, but runs during the preflight checks, when the inventory's
// apt repository may not be configured yet.
func (s *S3) precheckCandidateVersion(ctx context.Context, o *runner.Observer) error {
	if !s.hasDottedBucket() {
		return nil
	}
	offered, err := aptrepo.Offered(ctx, o, "pgbackrest")
	if offered == "" {
		return err
	}
	return s.checkCandidateVersion(ctx, o)
}

func (s *S3) refuseVersion(o *runner.Observer, version string, cure advice.Text) error {
	if !versions.Older(version, "2.58") {
		return nil
	}
	return runner.Refusing("pgbackrest.s3.bucket %q has a dot, which needs pgBackRest 2.58 or later", s.Bucket).
		Because("the version for %s is %s", o.Host.Name, versions.Upstream(version)).
		Next("use a bucket without a dot").Next("or %s", cure)
}
