// Package members tests adding and removing members, their certificates, and the loss of etcd.
package members
