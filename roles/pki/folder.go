package pki

import (
	"context"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// folder has the certificates and keys of a host that is not a guest.
const folder = "/etc/ssl/pgrun"

// CertificatePath returns where the certificate for a purpose is. Its service reads it
// again when it changes. Roles that run on guests use FolderOf.
func CertificatePath(purpose string) string { return Folder(folder).Certificate(purpose) }

// KeyPath returns where the private key for a purpose is.
func KeyPath(purpose string) string { return Folder(folder).Key(purpose) }

// Folder has the certificates and keys of a host.
type Folder string

// FolderOf returns the folder of this host. A guest has its own, since it has another authority.
func FolderOf(v *runner.View) Folder { return Folder(folder + v.Suffix()) }

// Authority returns the file with the authorities that the host knows.
func (f Folder) Authority() string { return f.Certificate("ca") }

// Certificate returns the file with the certificate for a purpose.
func (f Folder) Certificate(purpose string) string { return string(f) + "/" + purpose + ".crt" }

// Key returns the file with the private key for a purpose.
func (f Folder) Key(purpose string) string { return string(f) + "/" + purpose + ".key" }

// TLS returns the files for a request with the certificate for a purpose.
func (f Folder) TLS(purpose string) modules.TLS {
	return modules.TLS{Authority: f.Authority(), Certificate: f.Certificate(purpose), Key: f.Key(purpose)}
}

// Reader returns a reader that asks members with pgrun's certificate in this folder. The clients
// of Patroni and etcd do not know whether they run on a guest.
func (f Folder) Reader(r modules.Reader) modules.Reader { return reader{r, f} }

type reader struct {
	modules.Reader
	folder Folder
}

func (r reader) Get(ctx context.Context, request modules.Request) (*modules.Response, error) {
	if request.TLS.Key == KeyPath(own) {
		request.TLS = r.folder.TLS(own)
	}
	return r.Reader.Get(ctx, request)
}
