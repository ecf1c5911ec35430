#define _GNU_SOURCE
#include "bond-guard.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <time.h>
#include <unistd.h>

#include "../common/resident.h"
#include "arp.h"

enum { MAX_MEMBERS = 64, BORROW_MS = 10, ROUNDS_PER_BORROW = 120, ROUNDS_PER_BLIND_BORROW = 20 };

/* A set of targets has one bit for each. */
enum { ALL_TARGETS = (1 << MAX_TARGETS) - 1 };

/* A member may need some time to receive after it has become active. The driver allows it as many intervals. */
enum { SETTLE_INTERVALS = 3 };

static const char *bond;
/* All files are opened relative to /sys/class/net, because a path from the root may have to wait for NFS over this bond. */
static int interfaces;
static struct arp_target targets[MAX_TARGETS];
static struct member {
  struct arp_port port;
  /* The member has received the node's own request for these targets, so it is on the segment of the member that sent it. */
  unsigned echoes;
  bool has_reply, has_seen_target, is_pruning;
} members[MAX_MEMBERS];
static int target_count, member_count;
static bool has_pruning_member;
/* The settings name these options, so the guard does not adapt them to the NICs. */
static bool keeps_validation, keeps_reselection;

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

/* Returns true if the NIC may drop frames that come from its own MAC address. common/bonds.ts has the same list. */
static bool is_pruning(const char *interface) {
  static const char *const drivers[] = {"DRIVER=i40e", "DRIVER=ice", "DRIVER=mlx4_*", "DRIVER=*vf"};
  for (char *rest = attribute(interface, "device/uevent"), *line; (line = strsep(&rest, "\n")) != NULL;)
    for (size_t index = 0; index < sizeof drivers / sizeof *drivers; index++)
      if (fnmatch(drivers[index], line, 0) == 0) return true;
  return false;
}

/* Reads the members again, and forgets their replies. Returns arp_interval, or 0 if the bond does not exist or does not use ARP. */
static long refresh(bool watches_requests) {
  member_count = 0;
  has_pruning_member = false;
  char *names = strdupa(attribute(bond, "bonding/slaves"));
  for (char *name = strtok(names, " "); name != NULL && member_count < MAX_MEMBERS; name = strtok(NULL, " ")) {
    struct member *member = &members[member_count];
    const int former_index = member->port.index;
    if (!arp_attach(&member->port, name)) continue;
    if (member->port.index != former_index) member->is_pruning = is_pruning(name);
    arp_watch(&member->port, targets, watches_requests ? target_count : 0);
    has_pruning_member |= member->is_pruning;
    member->has_reply = false;
    member->echoes = 0;
    member_count++;
  }
  return member_count == 0 ? 0 : atol(attribute(bond, "bonding/arp_interval"));
}

static long now_ms(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static bool is_own_request(const struct arp_packet *packet) {
  for (int index = 0; !packet->is_reply && index < member_count; index++)
    if (arp_has_mac(&members[index].port, packet->sender_mac)) return true;
  return false;
}

static bool is_node_address(in_addr_t address) {
  return address != 0 && address != arp_placeholder();
}

/* Records a packet. Returns true for a reply that the driver would accept: it is for the node's address, and on the active member. */
static bool receive(struct member *member) {
  struct arp_packet packet;
  if (!arp_read(&member->port, &packet)) return false;
  for (struct arp_target *target = targets; target < targets + target_count; target++) {
    if (target->address == packet.recipient && is_own_request(&packet)) {
      if (packet.is_outgoing) target->source = packet.sender;
      else member->echoes |= 1u << (target - targets);
    } else if (target->address == packet.sender && !packet.is_outgoing) {
      member->has_seen_target = true;
      if (!packet.is_reply || !arp_has_mac(&member->port, packet.recipient_mac)) return false;
      member->has_reply = true;
      if (!is_node_address(packet.recipient) || member != active_member()) return false;
      target->source = packet.recipient;
      return true;
    }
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

/* Sends a request to each target of a set. Returns false if it has sent none. */
static bool probe(const struct member *member, unsigned set, bool with_source) {
  set &= (1u << target_count) - 1;
  if (member == NULL || set == 0) return false;
  for (int index = 0; index < target_count; index++)
    if (set & 1u << index) arp_request(&member->port, &targets[index], with_source ? targets[index].source : 0);
  return true;
}

/* This also makes the switches deliver the bond's traffic to the active member again, after a standby has borrowed its address. */
static void probe_active(void) {
  probe(active_member(), ALL_TARGETS, true);
}

/* Waits for the reply to a standby member's request. It ends early, because the bond may receive nothing meanwhile. */
static void await_reply_on(const struct member *member, long duration_ms) {
  for (const long end = now_ms() + duration_ms; !member->has_reply && now_ms() < end;) await_valid_reply(1);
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

/*
 * Probes through one member on each segment that the active member's request has not reached. The bond receives nothing from there, so this
 * diverts no traffic. A pruning NIC cannot show its segment, and therefore probes less often.
 */
static void probe_other_segments(unsigned round) {
  const struct member *active = active_member();
  bool has_borrowed = false;
  for (struct member *member = members; member < members + member_count; member++) {
    const bool is_due = !member->is_pruning || member->has_seen_target || round % ROUNDS_PER_BLIND_BORROW == 0;
    if (member == active || !is_due || !probe(member, ~member->echoes, true)) continue;
    has_borrowed = true;
    member->has_seen_target = false;
    await_reply_on(member, BORROW_MS);
    if (member->has_reply) break;
  }
  if (has_borrowed) probe_active();
}

/*
 * Probes through the remaining members, because a path can fail in one direction only. This diverts the bond's incoming traffic until the
 * active member sends again, so it is brief and rare.
 */
static void probe_shared_segments(unsigned round, long interval_ms) {
  struct member *active = active_member();
  for (struct member *member = members; active != NULL && member < members + member_count; member++) {
    if (member == active || !(member->has_seen_target || round % ROUNDS_PER_BORROW == 0)) continue;
    /* With fail_over_mac, the neighbours would cache the standby's MAC address for the node's IP address. */
    const bool with_source = round == 0 || member->has_seen_target || arp_share_mac(&member->port, &active->port);
    if (!probe(member, member->echoes, with_source)) continue;
    member->has_seen_target = false;
    active->echoes = 0;
    await_reply_on(member, BORROW_MS);
    /* An active member that receives nothing from there loses nothing while the standby waits for a slow target. */
    for (const long end = now_ms() + interval_ms / 4; !active->is_pruning && active->echoes == 0 && !member->has_reply && now_ms() < end;)
      await_valid_reply(1);
    probe_active();
    if (member->has_reply || await_valid_reply(BORROW_MS)) return;
  }
}

/* Looks for a member that reaches a target, and returns when the bond uses one. Meanwhile, any traffic keeps a member up. */
static void search(void) {
  struct member *chosen = active_member();
  long interval_ms;
  for (unsigned round = 0; (interval_ms = refresh(true)) > 0; round++) {
    set_option("bonding/arp_validate", "none");
    const long start = now_ms();
    probe_active();
    if (await_valid_reply(interval_ms / 8 + 1)) return;
    probe_other_segments(round);
    for (int quarter = 1; quarter <= 4; quarter++) {
      const long left_ms = start + quarter * interval_ms / 4 - now_ms();
      if (await_valid_reply(left_ms > BORROW_MS ? left_ms : BORROW_MS)) return;
      struct member *found = member_with_reply();
      if (found != NULL) chosen = found;
      else if (quarter == 1) probe_shared_segments(round, interval_ms);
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
static bool restore_primary(long interval_ms) {
  static long next_attempt_ms, pause_intervals;
  struct member *primary = member_in("bonding/primary");
  if (primary == NULL || primary == active_member() || strcmp(option("bonding/primary_reselect"), "failure") == 0) return true;
  if (strcmp(attribute(primary->port.name, "bonding_slave/mii_status"), "up") != 0) return true;
  if ((primary->echoes == 0 && !primary->is_pruning) || now_ms() < next_attempt_ms) return false;
  primary->has_reply = false;
  probe(primary, ALL_TARGETS, true);
  await_reply_on(primary, interval_ms / 4 + BORROW_MS);
  const bool is_restored = primary->has_reply && write_option("bonding/primary_reselect", option("bonding/primary_reselect"));
  probe_active();
  /* Each attempt may divert traffic, so failed ones become rarer. */
  if (is_restored) pause_intervals = 0;
  else if (pause_intervals < ROUNDS_PER_BORROW) pause_intervals = 2 * pause_intervals + 1;
  next_attempt_ms = now_ms() + pause_intervals * interval_ms;
  return is_restored;
}

/*
 * With `all`, a pruning standby would count as down, because it never receives the active member's requests. With `active`, a primary on an
 * isolated switch counts as up, so the driver must not return to it.
 */
static void set_validation(const char *validation) {
  if (has_pruning_member && !keeps_validation) validation = "active";
  if (has_pruning_member && !keeps_reselection && strcmp(validation, "all") != 0) set_option("bonding/primary_reselect", "failure");
  set_option("bonding/arp_validate", validation);
}

static _Noreturn void guard(const char *validation) {
  for (bool is_restored = true;;) {
    const long interval_ms = refresh(!is_restored);
    if (interval_ms == 0) sleep(1);
    else if (is_answered(interval_ms)) {
      set_validation(validation);
      is_restored = is_restored || restore_primary(interval_ms);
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
  for (int index = 4; is_valid && index < argc; index++) {
    if (strcmp(argv[index], "keep=arp_validate") == 0) keeps_validation = true;
    else if (strcmp(argv[index], "keep=primary_reselect") == 0) keeps_reselection = true;
    else is_valid = add_target(argv[index]);
  }
  if (!is_valid || target_count == 0) {
    fputs("usage: mexec --bond-guard BOND VALIDATION TARGET/VLAN... [keep=OPTION]...\n", stderr);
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
