/*
 * mexec --bond-guard BOND VALIDATION TARGET/VLAN... [keep=OPTION]...
 *
 * Starts the daemon of one active-backup bond with ARP monitoring. VALIDATION is the bond's arp_validate while a target replies, and a VLAN
 * of 0 means untagged. The daemon adapts arp_validate and primary_reselect to the NICs, unless `keep` names them.
 * The daemon's process ID is in /run/provision/bond-guard.BOND. docs/design/settings.md gives the reasons.
 */
#pragma once

int bond_guard_main(int argc, char **argv);
