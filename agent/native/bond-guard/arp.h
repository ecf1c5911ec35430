/* Sends and receives ARP on single members of a bond. This also works on a standby member, whose traffic the bond drops. */
#pragma once

#include <net/ethernet.h>
#include <net/if.h>
#include <netinet/in.h>
#include <stdbool.h>

enum { MAX_TARGETS = 16 };

/* `source` is the address from which the bonding driver sends to the target, or 0 if that is unknown. */
struct arp_target { in_addr_t address, source; unsigned short vlan; };

struct arp_port {
  char name[IFNAMSIZ];
  int socket, index;
  /* The socket's filter passes the requests from these addresses. */
  in_addr_t watched[2 * MAX_TARGETS];
};

struct arp_packet {
  bool is_reply, is_outgoing;
  in_addr_t sender, recipient;
  unsigned char sender_mac[ETH_ALEN], recipient_mac[ETH_ALEN];
};

/*
 * Returns the sender address of requests that cannot use the node's own. It is not 0.0.0.0, which a starting target would take for a
 * claim to its address (RFC 5227 section 2.1.1). No host selects 169.254.255.1 (RFC 3927 section 2.1).
 */
static inline in_addr_t arp_placeholder(void) {
  return htonl(0xa9feff01);
}

/* Attaches the port to a NIC. A port starts as all zeros, and may be attached again. */
bool arp_attach(struct arp_port *port, const char *name);

/* Lets the port also read outgoing frames, and the requests of the node and of these targets. With a count of 0, it reads only replies. */
void arp_watch(struct arp_port *port, const struct arp_target *targets, int count);

bool arp_has_mac(const struct arp_port *port, const unsigned char *mac);
bool arp_share_mac(const struct arp_port *port, const struct arp_port *other);

/* Sends a request from the NIC's current MAC address. A `source` of 0 selects the placeholder. */
void arp_request(const struct arp_port *port, const struct arp_target *target, in_addr_t source);

/* Reads one frame without waiting. */
bool arp_read(const struct arp_port *port, struct arp_packet *packet);
