// Package upgradelab builds clusters that await a major upgrade.
package upgradelab
