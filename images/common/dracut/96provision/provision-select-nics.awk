# Decides which NIC each interface gets. Positions shift when a NIC dies or is added, so an interface keeps the NIC of its last boot.
# docs/design/settings.md gives the reasons.
#
# The input comes from the head (server/nodes/nics/record.ts):
#   known MAC ADDRESS NUMBER ID        The machine had this NIC when no interface was missing.
#   had NAME [MAC ADDRESS NUMBER]      The interface had this NIC, or none.
#   assumed                            The head does not know the settings of that boot.
# and from describe-network.sh:
#   device ADDRESS ID                  This PCI function exists, with or without a driver.
#   nic MAC ADDRESS NUMBER             This port of a function exists.
#   reserved MAC                       Another interface selects this NIC by its MAC address.
#   boot NAME MAC                      The interface is meant for the head's network, and this NIC has booted from it.
#   want NAME BY [ADDRESS [NUMBER]]    The setting `card` or `pci` leads to this position now.
#
# The output has these lines:
#   use NAME ADDRESS [NUMBER]          The interface gets this NIC.
#   omit NAME [MAC]                    It gets none, unless a later driver brings this MAC address.
#   offer NAME ADDRESS NUMBER          It gets this NIC once the administrator has accepted that.

$1 == "known" { knownPlace[$2] = $3 " " $4; knownId[$3] = $5; isKnownModel[$5] = 1; isOld[$2] = 1 }
$1 == "had" && NF == 2 { hadNone[$2] = 1 }
$1 == "had" && NF > 2 { hadMac[$2] = $3; hadPlace[$2] = $4 " " $5; isOld[$3] = 1 }
$1 == "assumed" { isAssumed = 1 }
$1 == "device" { id[$2] = $3 }
$1 == "nic" { placeOf[$2] = $3 " " $4; macAt[$3 " " $4] = $2; if (!($3 in firstPort)) firstPort[$3] = $4 }
$1 == "reserved" && ($2 in placeOf) { isTaken[placeOf[$2]] = 1 }
$1 == "boot" && ($3 in placeOf) { bootPlace[$2] = placeOf[$3] }
$1 == "want" {
    names[++count] = $2
    isCounted[$2] = $3 == "card"
    if (NF > 3) position[$2] = $4 " " (NF > 4 ? $5 : ($4 in firstPort) ? firstPort[$4] : 1)
}

function addressOf(place) {
    return substr(place, 1, index(place, " ") - 1)
}

# Returns true if the same models are at the same addresses as before.
function hasSameLayout(    address) {
    for (address in knownId) if (!(address in id) || id[address] != knownId[address]) return 0
    # The head never learns of a model for which the image has no driver.
    for (address in id) if (!(address in knownId) && ((address in firstPort) || (id[address] in isKnownModel))) return 0
    return 1
}

function hasSameNics(    mac) {
    for (mac in placeOf) if (!(mac in knownPlace) || knownPlace[mac] != placeOf[mac]) return 0
    return hasSameLayout()
}

# A function without a driver shows no MAC address, so only its model can prove that it is new.
function isNew(place) {
    if (place in macAt) return !(macAt[place] in isOld)
    return (addressOf(place) in id) && !(id[addressOf(place)] in isKnownModel)
}

function take(name, place) {
    if (place == "" || (place in isTaken)) return
    isTaken[place] = 1
    chosen[name] = place
}

# Finds the former NIC of an interface, or its identical replacement.
function recognize(name,    mac, place) {
    mac = hadMac[name]
    place = hadPlace[name]
    if (mac in placeOf) {
        # If identical cards have changed places, their cables may or may not have moved with them.
        if (hasSameLayout() && placeOf[mac] != place && placeOf[mac] != knownPlace[mac]) offered[name] = place
        else take(name, placeOf[mac])
    } else if (hasSameLayout() && (isNew(place) || !(addressOf(place) in firstPort))) take(name, place)
}

function replace(name) {
    if (!isNew(position[name])) {
        if (isNew(hadPlace[name])) offered[name] = hadPlace[name]
    } else if (position[name] == bootPlace[name]) take(name, position[name])
    else offered[name] = position[name]
}

function selectFirst(name) {
    if ((isCounted[name] && hasShifted) || ((name in hadNone) && isNew(position[name]))) offered[name] = position[name]
    else take(name, position[name])
}

function report(name,    place) {
    if (name in chosen) {
        place = chosen[name]
        # Without a number, udev also names a NIC whose driver is loaded after the initrd.
        if (!(addressOf(place) in firstPort)) sub(/ 1$/, "", place)
        print "use", name, place
        return
    }
    print "omit", name, ((hadMac[name] in placeOf) ? "" : hadMac[name])
    if (offered[name] != "" && !(offered[name] in isTaken)) print "offer", name, offered[name]
}

END {
    # On unchanged hardware the positions are right, and they follow a setting that was changed before the upgrade.
    if (isAssumed && hasSameNics()) split("", hadMac)
    for (name in hadMac) if (name in isCounted) recognize(name)
    for (at = 1; at <= count; at++) {
        name = names[at]
        if (!(name in hadMac)) continue
        if (!(name in chosen) && !(hadMac[name] in placeOf)) replace(name)
        if (isCounted[name] && position[name] != ((name in chosen) ? chosen[name] : "")) hasShifted = 1
    }
    for (at = 1; at <= count; at++) if (!(names[at] in hadMac)) selectFirst(names[at])
    for (at = 1; at <= count; at++) report(names[at])
}
