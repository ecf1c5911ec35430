#define _GNU_SOURCE
#include "bond-guard.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <netinet/ether.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <time.h>
#include <unistd.h>

#include "../common/resident.h"
#include "arp.h"

enum { MAX_MEMBERS = 64, MAX_TARGETS = 16, BORROW_MS = 10, ROUNDS_PER_BORROW = 120 };

/* A member may need some time to receive after it has become active. The driver allows it as many intervals. */
enum { SETTLE_INTERVALS = 3 };

static const char *bond;
/* All files are opened relative to /sys/class/net, because a path from the root may have to wait for NFS over this bond. */
static int interfaces;
static struct arp_target targets[MAX_TARGETS];
static struct member { struct arp_port port; bool has_reply; } members[MAX_MEMBERS];
static int target_count, member_count;

/* The result is valid until the next call. */
static char *attribute(const char *interface, const char *name) {
  static char text[MAX_MEMBERS * IFNAMSIZ + 2];
  char path[80];
  snprintf(path, sizeof path, "%.15s/%s", interface, name);
  return read_small_file(interfaces, path, text, sizeof text);
}

/* Returns an option of the bond, without the number that follows a keyword. */
static const char *option(const char *name) {
  char *text = attribute(bond, name);
  return strsep(&text, " ");
}

static bool write_option(const char *name, const char *value) {
  char path[80];
  snprintf(path, sizeof path, "%.15s/%s", bond, name);
  return write_small_file(interfaces, path, value);
}

/* Writes only a changed value, because each write takes the kernel's lock of all network devices. */
static bool set_option(const char *name, const char *value) {
  return strcmp(option(name), value) == 0 || write_option(name, value);
}

static struct member *member_in(const char *option_name) {
  const char *name = option(option_name);
  for (int index = 0; index < member_count; index++)
    if (strcmp(members[index].port.name, name) == 0) return &members[index];
  return NULL;
}

static struct member *active_member(void) {
  return member_in("bonding/active_slave");
}

static bool activate(const struct member *member) {
  return set_option("bonding/active_slave", member->port.name);
}

/* A member's alias is its permanent MAC address. The member that has given that address to the bond gets a locally administered one. */
static void set_alias(struct arp_port *port) {
  struct ether_addr shared, alias;
  if (ether_aton_r(attribute(bond, "address"), &shared) == NULL) return;
  if (ether_aton_r(attribute(port->name, "bonding_slave/perm_hwaddr"), &alias) == NULL) return;
  if (memcmp(&alias, &shared, sizeof alias) == 0) alias.ether_addr_octet[0] = (alias.ether_addr_octet[0] ^ 4) | 2;
  arp_set_alias(port, alias.ether_addr_octet);
}

/* Reads the members again, and forgets their replies. Returns arp_interval, or 0 if the bond does not exist or does not use ARP. */
static long refresh(void) {
  member_count = 0;
  for (char *name = strtok(attribute(bond, "bonding/slaves"), " "); name != NULL && member_count < MAX_MEMBERS; name = strtok(NULL, " "))
    if (arp_attach(&members[member_count].port, name)) members[member_count++].has_reply = false;
  /* The aliases are set long before a fault, because some NICs receive nothing for a second after a change of their address filter. */
  for (int index = 0; index < member_count; index++)
    if (!members[index].port.has_alias) set_alias(&members[index].port);
  return member_count == 0 ? 0 : atol(attribute(bond, "bonding/arp_interval"));
}

static long now_ms(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

/* Records a target's reply. Returns true if the driver would accept it: it is for the node's address, and on the active member. */
static bool receive(struct member *member) {
  in_addr_t sender, recipient;
  if (!arp_read_reply(&member->port, &sender, &recipient)) return false;
  for (struct arp_target *target = targets; target < targets + target_count; target++) {
    if (target->address != sender) continue;
    member->has_reply = true;
    if (recipient == 0 || member != active_member()) return false;
    target->source = recipient;
    return true;
  }
  return false;
}

/* Records replies for this long. Returns true as soon as there is one that the driver would accept. */
static bool await_valid_reply(long duration_ms) {
  struct pollfd sockets[MAX_MEMBERS];
  for (int index = 0; index < member_count; index++) sockets[index] = (struct pollfd){members[index].port.socket, POLLIN, 0};
  for (long left = duration_ms, end = now_ms() + left; left > 0; left = end - now_ms()) {
    if (poll(sockets, (nfds_t)member_count, left < 60000 ? (int)left : 60000) <= 0) continue;
    bool is_valid = false;
    for (int index = 0; index < member_count; index++)
      if (sockets[index].revents != 0 && receive(&members[index])) is_valid = true;
    if (is_valid) return true;
  }
  return false;
}

static void probe(const struct member *member, bool from_alias, bool with_source) {
  for (int index = 0; member != NULL && index < target_count; index++)
    arp_request(&member->port, from_alias, &targets[index], with_source ? targets[index].source : 0);
}

/* A standby member sends from its alias, so that the switches keep delivering the bond's traffic to the active one. */
static void probe_all(void) {
  const struct member *active = active_member();
  for (struct member *member = members; member < members + member_count; member++) {
    if (member == active) continue;
    set_alias(&member->port);
    if (member->port.has_alias) probe(member, true, false);
  }
  probe(active, false, false);
}

/*
 * Probes with the bond's own addresses, for switches and hypervisors that drop all others. This diverts the bond's incoming traffic until
 * the active member sends again, so it is brief and rare.
 */
static void probe_with_borrowed_address(bool with_source) {
  const struct member *active = active_member();
  for (const struct member *member = members; member < members + member_count; member++) {
    if (member == active) continue;
    probe(member, false, with_source);
    if (await_valid_reply(BORROW_MS)) break;
  }
  probe(active, false, false);
}

/* Returns the best member on which a target has replied, or NULL. */
static struct member *member_with_reply(void) {
  struct member *preferred[] = {active_member(), member_in("bonding/primary")};
  for (int index = 0; index < 2; index++)
    if (preferred[index] != NULL && preferred[index]->has_reply) return preferred[index];
  for (int index = 0; index < member_count; index++)
    if (members[index].has_reply) return &members[index];
  return NULL;
}

/* Looks for a member that reaches a target, and returns when the bond uses one. Meanwhile, any traffic keeps a member up. */
static void search(void) {
  struct member *chosen = active_member();
  long interval_ms;
  for (unsigned round = 0; (interval_ms = refresh()) > 0; round++) {
    set_option("bonding/arp_validate", "none");
    probe_all();
    for (int quarter = 0; quarter < 4; quarter++) {
      if (await_valid_reply(interval_ms / 4 + 1)) return;
      struct member *found = member_with_reply();
      if (found != NULL) chosen = found;
      else if (quarter == 0 && round % ROUNDS_PER_BORROW == 0) probe_with_borrowed_address(round == 0);
      /* This also undoes the driver's return to a primary on an isolated switch. The driver refuses a member that it considers down. */
      const bool has_moved = chosen != NULL && chosen != active_member() && activate(chosen);
      if (has_moved && await_valid_reply(SETTLE_INTERVALS * interval_ms)) return;
      if (found == NULL) chosen = active_member();
    }
  }
}

/* Returns false shortly before the driver would give up the active member, which it does half an interval after the last miss. */
static bool is_answered(long interval_ms) {
  /* Kernels before 5.17 lack the option, and allow two misses. */
  const long configured = atol(attribute(bond, "bonding/arp_missed_max")), misses = configured > 0 ? configured : 2;
  const struct member *before = active_member();
  if (await_valid_reply(misses * interval_ms + interval_ms / 8)) return true;
  return active_member() != before && await_valid_reply((SETTLE_INTERVALS - 1) * interval_ms);
}

/*
 * The driver returns to its primary only when that comes up, but after a short fault it has never been down. This probes the primary, and
 * then lets the driver choose again. Returns false while it waits for a reply.
 */
static bool restore_primary(void) {
  const struct member *primary = member_in("bonding/primary");
  if (primary == NULL || primary == active_member()) return true;
  if (strcmp(attribute(primary->port.name, "bonding_slave/mii_status"), "up") != 0) return true;
  if (primary->has_reply) return write_option("bonding/primary_reselect", option("bonding/primary_reselect"));
  if (primary->port.has_alias) probe(primary, true, false);
  return false;
}

static _Noreturn void guard(const char *validation) {
  for (bool is_restored = true;;) {
    const long interval_ms = refresh();
    if (interval_ms == 0) sleep(1);
    else if (is_answered(interval_ms)) {
      set_option("bonding/arp_validate", validation);
      is_restored = is_restored || restore_primary();
    } else {
      search();
      is_restored = false;
    }
  }
}

static bool add_target(const char *text) {
  char address[INET_ADDRSTRLEN];
  if (target_count == MAX_TARGETS) return false;
  struct arp_target *target = &targets[target_count++];
  return sscanf(text, "%15[0-9.]/%4hu", address, &target->vlan) == 2 && inet_pton(AF_INET, address, &target->address) == 1;
}

int bond_guard_main(int argc, char **argv) {
  bool is_valid = argc > 4;
  for (int index = 4; is_valid && index < argc; index++) is_valid = add_target(argv[index]);
  if (!is_valid) {
    fputs("usage: mexec --bond-guard BOND VALIDATION TARGET/VLAN...\n", stderr);
    return 2;
  }
  bond = argv[2];
  char path[64];
  snprintf(path, sizeof path, "/run/provision/bond-guard.%.15s", bond);
  /* The daemon inherits the lock. Only root can open the file, so no user can hold it. */
  const int lock = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
  if (lock >= 0 && flock(lock, LOCK_EX | LOCK_NB) != 0) return 0;
  interfaces = open("/sys/class/net", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  /* Attaching a port shows whether the kernel has packet sockets. */
  const pid_t pid = lock >= 0 && interfaces >= 0 && arp_attach(&members[0].port, "lo") && ftruncate(lock, 0) == 0 ? fork() : -1;
  if (pid == 0) {
    become_resident("bond-guard");
    guard(argv[3]);
  }
  if (pid > 0 && dprintf(lock, "%d\n", pid) > 0) return 0;
  perror("bond-guard");
  return 1;
}
