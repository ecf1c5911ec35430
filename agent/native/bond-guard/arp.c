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

enum { TAG_BYTES = 4 };

static in_addr_t or_placeholder(in_addr_t source) {
  return source != 0 ? source : arp_placeholder();
}

/* The filter keeps other traffic and the requests of all other nodes from waking the process. */
static void set_filter(const struct arp_port *port, int watched_count) {
  enum { FIXED = 9 };
  const int drop = FIXED + watched_count, pass = drop + 1;
  /* A jump counts from the next instruction. Only an outgoing frame can still have its VLAN tag. */
  struct sock_filter code[FIXED + 2 * MAX_TARGETS + 2] = {
      BPF_STMT(BPF_LD | BPF_H | BPF_ABS, offsetof(struct ether_header, ether_type)),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, ETH_P_8021Q, 0, 1),
      BPF_STMT(BPF_LD | BPF_H | BPF_ABS, offsetof(struct ether_header, ether_type) + TAG_BYTES),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, ETH_P_ARP, 0, drop - 4),
      BPF_STMT(BPF_LD | BPF_W | BPF_ABS, SKF_AD_OFF + SKF_AD_PKTTYPE),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, PACKET_OUTGOING, (watched_count > 0 ? pass : drop) - 6, 0),
      BPF_STMT(BPF_LD | BPF_H | BPF_ABS, ETH_HLEN + offsetof(struct arphdr, ar_op)),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, ARPOP_REPLY, pass - 8, 0),
      BPF_STMT(BPF_LD | BPF_W | BPF_ABS, ETH_HLEN + offsetof(struct ether_arp, arp_spa)),
  };
  for (int at = FIXED; at < drop; at++)
    code[at] = (struct sock_filter)BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, ntohl(port->watched[at - FIXED]), pass - at - 1, 0);
  code[drop] = (struct sock_filter)BPF_STMT(BPF_RET | BPF_K, 0);
  code[pass] = (struct sock_filter)BPF_STMT(BPF_RET | BPF_K, ETH_ZLEN);
  const struct sock_fprog filter = {pass + 1, code};
  setsockopt(port->socket, SOL_SOCKET, SO_ATTACH_FILTER, &filter, sizeof filter);
  /* This saves the kernel a clone of each outgoing frame. Kernels before 4.20 refuse it, which costs only time. */
  setsockopt(port->socket, SOL_PACKET, PACKET_IGNORE_OUTGOING, &(int){watched_count == 0}, sizeof(int));
}

bool arp_attach(struct arp_port *port, const char *name) {
  if (port->socket <= 0) {
    port->socket = socket(AF_PACKET, SOCK_RAW | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    set_filter(port, 0);
  }
  struct ifreq request = {0};
  snprintf(request.ifr_name, IFNAMSIZ, "%s", name);
  if (ioctl(port->socket, SIOCGIFINDEX, &request) != 0) return false;
  memcpy(port->name, request.ifr_name, IFNAMSIZ);
  if (request.ifr_ifindex == port->index) return true;
  /* A socket for ETH_P_ARP would miss the active member's frames if a bridge above the bond takes them. */
  const struct sockaddr_ll nic = {.sll_family = AF_PACKET, .sll_protocol = htons(ETH_P_ALL), .sll_ifindex = request.ifr_ifindex};
  port->index = bind(port->socket, (const struct sockaddr *)&nic, sizeof nic) == 0 ? nic.sll_ifindex : 0;
  return port->index != 0;
}

void arp_watch(struct arp_port *port, const struct arp_target *targets, int count) {
  in_addr_t watched[2 * MAX_TARGETS] = {0};
  for (int index = 0; index < count; index++) {
    watched[2 * index] = targets[index].address;
    watched[2 * index + 1] = or_placeholder(targets[index].source);
  }
  if (memcmp(port->watched, watched, sizeof watched) == 0) return;
  memcpy(port->watched, watched, sizeof watched);
  set_filter(port, 2 * count);
}

/* The address is read each time, because a failover changes it with fail_over_mac. */
static void read_address(const struct arp_port *port, unsigned char *address) {
  struct sockaddr_ll nic = {0};
  getsockname(port->socket, (struct sockaddr *)&nic, &(socklen_t){sizeof nic});
  memcpy(address, nic.sll_addr, ETH_ALEN);
}

bool arp_has_mac(const struct arp_port *port, const unsigned char *mac) {
  unsigned char own[ETH_ALEN];
  read_address(port, own);
  return memcmp(own, mac, ETH_ALEN) == 0;
}

bool arp_share_mac(const struct arp_port *port, const struct arp_port *other) {
  unsigned char mac[ETH_ALEN];
  read_address(other, mac);
  return arp_has_mac(port, mac);
}

void arp_request(const struct arp_port *port, const struct arp_target *target, in_addr_t source) {
  source = or_placeholder(source);
  struct ether_arp arp = {.ea_hdr = {htons(ARPHRD_ETHER), htons(ETH_P_IP), ETH_ALEN, sizeof source, htons(ARPOP_REQUEST)}};
  read_address(port, arp.arp_sha);
  memcpy(arp.arp_spa, &source, sizeof source);
  memcpy(arp.arp_tpa, &target->address, sizeof target->address);
  const uint16_t tag[] = {htons(ETH_P_8021Q), htons(target->vlan)}, type = htons(ETH_P_ARP);
  unsigned char frame[ETH_ZLEN + sizeof tag] = {0xff, 0xff, 0xff, 0xff, 0xff, 0xff};
  unsigned char *end = mempcpy(frame + ETH_ALEN, arp.arp_sha, ETH_ALEN);
  if (target->vlan != 0) end = mempcpy(end, tag, sizeof tag);
  memcpy(mempcpy(end, &type, sizeof type), &arp, sizeof arp);
  send(port->socket, frame, sizeof frame, 0);
}

bool arp_read(const struct arp_port *port, struct arp_packet *packet) {
  struct { struct ether_header header; unsigned char rest[TAG_BYTES + sizeof(struct ether_arp)]; } frame = {0};
  struct sockaddr_ll from = {0};
  struct ether_arp arp;
  const ssize_t length = recvfrom(port->socket, &frame, sizeof frame, 0, (struct sockaddr *)&from, &(socklen_t){sizeof from});
  const size_t start = frame.header.ether_type == htons(ETH_P_8021Q) ? TAG_BYTES : 0;
  if (length < (ssize_t)(ETH_HLEN + start + sizeof arp)) return false;
  memcpy(&arp, frame.rest + start, sizeof arp);
  packet->is_reply = arp.arp_op == htons(ARPOP_REPLY);
  packet->is_outgoing = from.sll_pkttype == PACKET_OUTGOING;
  memcpy(&packet->sender, arp.arp_spa, sizeof packet->sender);
  memcpy(&packet->recipient, arp.arp_tpa, sizeof packet->recipient);
  memcpy(packet->sender_mac, arp.arp_sha, ETH_ALEN);
  memcpy(packet->recipient_mac, arp.arp_tha, ETH_ALEN);
  return true;
}
