#define _GNU_SOURCE
#include "arp.h"

#include <linux/filter.h>
#include <linux/if_packet.h>
#include <netinet/if_ether.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

/* The filter passes only ARP replies, so that other traffic and the requests of all other nodes do not wake the process. */
static int open_socket(void) {
  static struct sock_filter replies[] = {
      BPF_STMT(BPF_LD | BPF_H | BPF_ABS, offsetof(struct ether_header, ether_type)),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, ETH_P_ARP, 0, 3),
      BPF_STMT(BPF_LD | BPF_H | BPF_ABS, ETH_HLEN + offsetof(struct arphdr, ar_op)),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, ARPOP_REPLY, 0, 1),
      BPF_STMT(BPF_RET | BPF_K, ETH_ZLEN),
      BPF_STMT(BPF_RET | BPF_K, 0),
  };
  const struct sock_fprog filter = {sizeof replies / sizeof *replies, replies};
  const int opened = socket(AF_PACKET, SOCK_RAW | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (opened < 0) return opened;
  setsockopt(opened, SOL_SOCKET, SO_ATTACH_FILTER, &filter, sizeof filter);
  /* This saves the kernel a clone of each outgoing frame. Kernels before 4.20 refuse it, which costs only time. */
  setsockopt(opened, SOL_PACKET, PACKET_IGNORE_OUTGOING, &(int){1}, sizeof(int));
  return opened;
}

static bool change_alias(const struct arp_port *port, int change) {
  struct packet_mreq request = {.mr_ifindex = port->index, .mr_type = PACKET_MR_UNICAST, .mr_alen = ETH_ALEN};
  memcpy(request.mr_address, port->alias, ETH_ALEN);
  return setsockopt(port->socket, SOL_PACKET, change, &request, sizeof request) == 0;
}

static void drop_alias(struct arp_port *port) {
  if (port->has_alias) change_alias(port, PACKET_DROP_MEMBERSHIP);
  port->has_alias = false;
}

bool arp_attach(struct arp_port *port, const char *name) {
  if (port->socket <= 0) port->socket = open_socket();
  struct ifreq request = {0};
  snprintf(request.ifr_name, IFNAMSIZ, "%s", name);
  if (ioctl(port->socket, SIOCGIFINDEX, &request) != 0) return false;
  memcpy(port->name, request.ifr_name, IFNAMSIZ);
  if (request.ifr_ifindex == port->index) return true;
  drop_alias(port);
  /* A socket for ETH_P_ARP would miss the active member's frames if a bridge above the bond takes them. */
  const struct sockaddr_ll nic = {.sll_family = AF_PACKET, .sll_protocol = htons(ETH_P_ALL), .sll_ifindex = request.ifr_ifindex};
  port->index = bind(port->socket, (const struct sockaddr *)&nic, sizeof nic) == 0 ? nic.sll_ifindex : 0;
  return port->index != 0;
}

void arp_set_alias(struct arp_port *port, const unsigned char *address) {
  if (port->has_alias && memcmp(port->alias, address, ETH_ALEN) == 0) return;
  drop_alias(port);
  memcpy(port->alias, address, ETH_ALEN);
  port->has_alias = change_alias(port, PACKET_ADD_MEMBERSHIP);
}

/* The address is read each time, because a failover changes it with fail_over_mac. */
static void read_address(const struct arp_port *port, unsigned char *address) {
  struct sockaddr_ll nic = {0};
  getsockname(port->socket, (struct sockaddr *)&nic, &(socklen_t){sizeof nic});
  memcpy(address, nic.sll_addr, ETH_ALEN);
}

void arp_request(const struct arp_port *port, bool from_alias, const struct arp_target *target, in_addr_t source) {
  struct ether_arp arp = {.ea_hdr = {htons(ARPHRD_ETHER), htons(ETH_P_IP), ETH_ALEN, sizeof source, htons(ARPOP_REQUEST)}};
  if (from_alias) memcpy(arp.arp_sha, port->alias, ETH_ALEN);
  else read_address(port, arp.arp_sha);
  memcpy(arp.arp_spa, &source, sizeof source);
  memcpy(arp.arp_tpa, &target->address, sizeof target->address);
  const uint16_t tag[] = {htons(ETH_P_8021Q), htons(target->vlan)}, type = htons(ETH_P_ARP);
  unsigned char frame[ETH_ZLEN + sizeof tag] = {0xff, 0xff, 0xff, 0xff, 0xff, 0xff};
  unsigned char *end = mempcpy(frame + ETH_ALEN, arp.arp_sha, ETH_ALEN);
  if (target->vlan != 0) end = mempcpy(end, tag, sizeof tag);
  memcpy(mempcpy(end, &type, sizeof type), &arp, sizeof arp);
  send(port->socket, frame, sizeof frame, 0);
}

bool arp_read_reply(const struct arp_port *port, in_addr_t *sender, in_addr_t *recipient) {
  /* The kernel has already removed a VLAN tag. */
  struct { struct ether_header header; struct ether_arp arp; } frame;
  if (recv(port->socket, &frame, sizeof frame, 0) != sizeof frame) return false;
  memcpy(sender, frame.arp.arp_spa, sizeof *sender);
  memcpy(recipient, frame.arp.arp_tpa, sizeof *recipient);
  unsigned char address[ETH_ALEN];
  read_address(port, address);
  return memcmp(frame.arp.arp_tha, address, ETH_ALEN) == 0 || (port->has_alias && memcmp(frame.arp.arp_tha, port->alias, ETH_ALEN) == 0);
}
