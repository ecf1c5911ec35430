/* Sends and receives ARP on single members of a bond. This also works on a standby member, whose traffic the bond drops. */
#pragma once

#include <net/ethernet.h>
#include <net/if.h>
#include <netinet/in.h>
#include <stdbool.h>

/* `source` is the node's address in the last reply to the bonding driver. */
struct arp_target { in_addr_t address, source; unsigned short vlan; };

struct arp_port {
  char name[IFNAMSIZ];
  int socket, index;
  /* The port receives frames for this second address too. */
  unsigned char alias[ETH_ALEN];
  bool has_alias;
};

/* Attaches the port to a NIC. A port starts as all zeros, and may be attached again. */
bool arp_attach(struct arp_port *port, const char *name);
void arp_set_alias(struct arp_port *port, const unsigned char *address);

/* Sends a request from the alias or from the NIC's current address. A `source` of 0 changes no ARP cache (RFC 5227). */
void arp_request(const struct arp_port *port, bool from_alias, const struct arp_target *target, in_addr_t source);

/* Reads one frame without waiting. Returns true if it is a reply to one of the port's addresses. */
bool arp_read_reply(const struct arp_port *port, in_addr_t *sender, in_addr_t *recipient);
