package openpgp
