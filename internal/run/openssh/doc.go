// Package openssh reads OpenSSH's configuration and finds out how a host is
// reached: its address, the user, the keys and the jump hosts before it.
//
// The connection variables of the inventory come first, then the flags -u and --private-key, then the options in
// ansible_ssh_args, ansible_ssh_common_args and ansible_ssh_extra_args, then ~/.ssh/config and /etc/ssh/ssh_config. The
// first source that sets a value wins.
//
// If pgrun cannot follow a setting as OpenSSH would, it returns an error or warns. It never silently does something
// else.
package openssh
