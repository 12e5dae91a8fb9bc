import java.nio.file.*;
import java.util.*;
import java.util.regex.*;

// Rewrites the lines "matches" of java_patterns.txt: java JavaPatterns.java java_patterns.txt
class JavaPatterns {
    public static void main(String[] args) throws Exception {
        var texts = new ArrayList<String>();
        var out = new ArrayList<String>();
        for (String line : Files.readAllLines(Path.of(args[0]))) {
            if (line.startsWith("text")) {
                texts.add(Pattern.compile("%(\\p{XDigit}+);").matcher(line.substring(4).strip())
                    .replaceAll(m -> Character.toString(Integer.parseInt(m.group(1), 16))));
            }
            if (!line.startsWith("matches")) {
                out.add(line);
            }
            if (line.startsWith("pattern ")) {
                out.add("matches " + matches(line.substring(8), texts));
            }
        }
        Files.write(Path.of(args[0]), out);
    }

    static String matches(String source, List<String> texts) {
        var all = new StringBuilder();
        try {
            for (String text : texts) {
                for (Matcher m = Pattern.compile(source).matcher(text); m.find(); ) {
                    for (int group = 0; group <= m.groupCount(); group++) {
                        all.append(group == 0 ? "" : ",").append(m.start(group) < 0 ? "none" : m.start(group) + "-" + m.end(group));
                    }
                    all.append(" ");
                }
                all.append("|");
            }
        } catch (PatternSyntaxException e) {
            return "invalid";
        }
        return all.toString();
    }
}
